//! Encodes metrics that are read at scrape time, one family at a time.

use prometheus_client::encoding::{DescriptorEncoder, EncodeCounterValue, EncodeGaugeValue, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Unit;
use std::fmt::Error;

/// Name, meaning and unit of a metric.
#[derive(Clone, Debug)]
pub struct Family {
    name: &'static str,
    about: &'static str,
    unit: Option<Unit>,
}

impl Family {
    /// Creates a metric that counts things, or whose unit is part of its name.
    pub const fn new(name: &'static str, about: &'static str) -> Self {
        Self { name, about, unit: None }
    }

    /// Creates a metric in a base unit, which is added to its name.
    pub(crate) const fn with_unit(name: &'static str, about: &'static str, unit: Unit) -> Self {
        Self { name, about, unit: Some(unit) }
    }
}

/// Writes families of metrics.
#[derive(Debug)]
pub struct Families<'a>(pub DescriptorEncoder<'a>);

impl Families<'_> {
    /// Writes a gauge; one without a value has a name and no sample.
    pub fn gauge(&mut self, family: &Family, value: Option<impl EncodeGaugeValue>) -> Result<(), Error> {
        let about = format!("{}.", family.about);
        let metric = self.0.encode_descriptor(family.name, &about, family.unit.as_ref(), MetricType::Gauge)?;
        value.map_or(Ok(()), |value| ConstGauge::new(value).encode(metric))
    }

    /// Writes a gauge with one sample per label value.
    pub fn gauges<V: EncodeGaugeValue>(
        &mut self,
        family: &Family,
        label: &str,
        values: impl IntoIterator<Item = (String, V)>,
    ) -> Result<(), Error> {
        self.labelled(family, values.into_iter().map(|(name, value)| ([(label, name)], value)))
    }

    /// Writes a gauge with one sample per set of labels.
    pub fn labelled<'l, V: EncodeGaugeValue, const N: usize>(
        &mut self,
        family: &Family,
        samples: impl IntoIterator<Item = ([(&'l str, String); N], V)>,
    ) -> Result<(), Error> {
        let about = format!("{}.", family.about);
        let mut metric = self.0.encode_descriptor(family.name, &about, family.unit.as_ref(), MetricType::Gauge)?;
        for (labels, value) in samples {
            ConstGauge::new(value).encode(metric.encode_family(&labels)?)?;
        }
        Ok(())
    }

    /// Writes a counter.
    pub fn counter(&mut self, family: &Family, value: impl EncodeCounterValue) -> Result<(), Error> {
        let about = format!("{}.", family.about);
        let metric = self.0.encode_descriptor(family.name, &about, family.unit.as_ref(), MetricType::Counter)?;
        ConstCounter::new(value).encode(metric)
    }

    /// Writes a counter with one sample per label value.
    pub fn counters(
        &mut self,
        family: &Family,
        label: &str,
        values: impl IntoIterator<Item = (&'static str, u64)>,
    ) -> Result<(), Error> {
        let about = format!("{}.", family.about);
        let mut metric = self.0.encode_descriptor(family.name, &about, family.unit.as_ref(), MetricType::Counter)?;
        for (name, value) in values {
            ConstCounter::new(value).encode(metric.encode_family(&[(label, name)])?)?;
        }
        Ok(())
    }
}
