"""An OpenID provider for testdata/make: python3 provider.py PORT TOKEN-FILE

It approves every login with the device flow, and responds with the ID token in the file.
"""

import json
import signal
import sys
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

PORT = int(sys.argv[1])
URL = f"http://127.0.0.1:{PORT}"
RESPONSES = {
    "/.well-known/openid-configuration": {
        "issuer": URL,
        "device_authorization_endpoint": f"{URL}/device",
        "token_endpoint": f"{URL}/token",
    },
    "/device": {"device_code": "code", "user_code": "WXYZ", "verification_uri": URL, "expires_in": 60, "interval": 1},
    "/token": {"access_token": "unused", "id_token": Path(sys.argv[2]).read_text()},
}


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(RESPONSES[self.path]).encode())

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.do_GET()


signal.signal(signal.SIGTERM, lambda *_: sys.exit())
server = HTTPServer(("127.0.0.1", PORT), Handler)
print("listening", flush=True)
server.serve_forever()
