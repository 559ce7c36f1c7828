"""A seller on the stock middleware of the Python package x402, which needs only a scheme's description.

python3 flask_seller.py ADDRESS UNITS [FACILITATOR] [PORT]
"""

import secrets
import sys
from typing import ClassVar

from flask import Flask
from werkzeug.serving import make_server
from x402 import x402ResourceServerSync
from x402.http import FacilitatorConfig, HTTPFacilitatorClientSync, PaymentOption, RouteConfig
from x402.http.middleware.flask import payment_middleware
from x402.schemas import AssetAmount


class TimeCoin:
    """The scheme `exact` in TIME. It settles before the work, so that one payment runs the handler once."""

    scheme = "exact"
    default_asset_transfer_method = "default"
    payment_flows: ClassVar = {"default": {"supported": ("upfront",), "default": "upfront"}}

    def parse_price(self, price, network):
        return AssetAmount(amount=str(price), asset="TIME")

    def enhance_payment_requirements(self, requirements, supported_kind, extensions):
        return requirements


def main(address, units, facilitator_url="http://127.0.0.1:8402", port="8019"):
    app = Flask(__name__)

    @app.get("/number")
    def number():
        print("working on /number", flush=True)
        return {"number": secrets.randbits(47)}

    facilitator = HTTPFacilitatorClientSync(FacilitatorConfig(url=facilitator_url))
    network = facilitator.get_supported().kinds[0].network
    server = x402ResourceServerSync(facilitator).register(network, TimeCoin())
    offer = PaymentOption(scheme="exact", pay_to=address, price=units, network=network)
    # Without a method, the route also covers HEAD, for which Flask would run the handler unpaid.
    payment_middleware(app, {"/number": RouteConfig(accepts=offer)}, server)
    http = make_server("127.0.0.1", int(port), app, threaded=True)
    print(f"serving http://127.0.0.1:{http.port}", flush=True)
    http.serve_forever()


if __name__ == "__main__":
    main(*sys.argv[1:])
