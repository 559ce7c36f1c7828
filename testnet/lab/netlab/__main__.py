"""Entry point of `python3 -m netlab`."""

import sys

from netlab.cli import main

sys.exit(main(sys.argv[1:]))
