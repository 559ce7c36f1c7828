"""Tests of the lab itself. They need root and the Debian packages, but no TimeCoin programs."""
