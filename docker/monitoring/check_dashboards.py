"""Checks dashboards against the models of Grafana's Foundation SDK.

The SDK loads each file and writes it again. A setting that it drops or changes is a
fault, and so is a value of another type than its model states. Nothing is rendered.

Usage: python check_dashboards.py [FILE...]
"""

import enum
import json
import sys
import typing
from collections.abc import Iterator
from pathlib import Path

from grafana_foundation_sdk.cog.encoder import JSONEncoder
from grafana_foundation_sdk.cog.plugins import register_default_plugins
from grafana_foundation_sdk.cog.runtime import UnknownDataquery, panelcfg_config
from grafana_foundation_sdk.models import units
from grafana_foundation_sdk.models.dashboard import (
    Dashboard,
    DataTransformerConfig,
    FieldConfig,
    Panel,
)

UNITS = {unit for name, unit in vars(units).items() if name[0].isupper()}
SHIPPED = Path(__file__).parent / "grafana" / "dashboards"

# Mistakes that the check must notice, as replacements in the text of a dashboard.
MISTAKES = [
    ('"colorMode": "background"', '"colorMode": "backdrop"'),
    ('"drawStyle"', '"drawingStyle"'),
    ('"instant": true', '"instant": "yes"'),
    ('"legendFormat"', '"legend"'),
    ('"match": "null+nan"', '"match": "nothing"'),
    ('"sort": 7', '"sort": 70'),
    ('"type": "prometheus"', '"type": "promethium"'),
    ('"type": "query"', '"type": "question"'),
    ('"type": "stat"', '"type": "singlestat"'),
    ('"unit": "s"', '"unit": "seconds"'),
]


def losses(given: object, kept: object, path: str) -> Iterator[str]:
    """Yields the parts of `given` that `kept` lacks or has changed."""
    if isinstance(given, dict) and isinstance(kept, dict):
        for key, value in given.items():
            if key in kept:
                yield from losses(value, kept[key], f"{path}.{key}")
            else:
                yield f"{path}.{key}: the SDK drops it"
    elif isinstance(given, list) and isinstance(kept, list) and len(given) == len(kept):
        for index, (before, after) in enumerate(zip(given, kept, strict=True)):
            yield from losses(before, after, f"{path}[{index}]")
    elif given != kept:
        yield f"{path}: the SDK changes {given!r} to {kept!r}"


def fits(value: object, hint: object) -> bool:
    """Returns whether a value has a type. The SDK itself accepts any value."""
    origin, arguments = typing.get_origin(hint), typing.get_args(hint)
    if origin is typing.Union:
        return any(fits(value, argument) for argument in arguments)
    if origin is typing.Literal:
        return value in arguments
    if origin is list:
        return isinstance(value, list) and all(fits(v, arguments[0]) for v in value)
    if origin is dict:
        return isinstance(value, dict) and all(
            fits(item, arguments[1]) for item in value.values()
        )
    if isinstance(hint, enum.EnumType):
        return value in list(hint)
    if hint in (int, float):
        return type(value) in (int, hint)
    return isinstance(hint, type) and isinstance(value, hint)


def unknowns(model: object, path: str) -> Iterator[str]:
    """Yields the unknown plugins and units of a model, and values of a wrong type."""
    if isinstance(model, UnknownDataquery):
        yield f"{path}: unknown data source"
    elif isinstance(model, list | dict):
        items = model.items() if isinstance(model, dict) else enumerate(model)
        for key, item in items:
            yield from unknowns(item, f"{path}[{key}]")
    elif hasattr(model, "to_json"):
        if isinstance(model, Panel) and panelcfg_config(model.type_val) is None:
            yield f"{path}: unknown panel type {model.type_val!r}"
        if isinstance(model, FieldConfig) and not is_unit(model.unit):
            yield f"{path}: unknown unit {model.unit!r}"
        for name, hint in typing.get_type_hints(type(model)).items():
            value = getattr(model, name)
            if not fits(value, hint):
                yield f"{path}.{name}: {value!r} is no {hint}"
            yield from unknowns(value, f"{path}.{name}")


def is_unit(unit: str | None) -> bool:
    """Returns whether Grafana knows a unit, or takes it as a custom one."""
    return unit is None or unit in UNITS or unit.startswith("suffix:")


def faults(text: str) -> list[str]:
    """Returns all faults of a dashboard."""
    try:
        given = json.loads(text)
        model = Dashboard.from_json(json.loads(text))
        # The SDK leaves transformations as they are.
        for panel in model.panels or []:
            if isinstance(panel, Panel):
                steps = typing.cast(
                    list[dict[str, object]], panel.transformations or []
                )
                panel.transformations = list(
                    map(DataTransformerConfig.from_json, steps)
                )
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        return [f"the SDK cannot load it: {error!r}"]
    kept = json.loads(json.dumps(model, cls=JSONEncoder))
    return [*losses(given, kept, "dashboard"), *unknowns(model, "dashboard")]


def unnoticed(text: str) -> list[str]:
    """Returns the mistakes that the check misses when they are put into a dashboard."""
    return [
        f"the check does not notice {wrong}"
        for right, wrong in MISTAKES
        if not faults(text.replace(right, wrong))
    ]


def main(arguments: list[str]) -> int:
    """Checks the named files, or else the shipped ones and the check itself."""
    register_default_plugins()
    paths = [Path(name) for name in arguments] or sorted(SHIPPED.glob("*.json"))
    failed = not paths
    for path in paths:
        text = path.read_text(encoding="utf-8")
        found = faults(text) or ([] if arguments else unnoticed(text))
        failed = failed or bool(found)
        for line in found or ["ok"]:
            print(f"{path.name}: {line}")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
