"""A headless Chromium, driven by the DevTools protocol over a pipe."""

import json
import subprocess
import tempfile
import time

START = """exec chromium --headless --no-sandbox --disable-gpu --remote-debugging-pipe --no-proxy-server --disable-background-networking \\
    --window-size=1280,800 --user-data-dir="$0" about:blank 3<&0 4>&1 </dev/null >/dev/null 2>&1"""


class Browser:
    """A browser with one tab, for a `with` block."""

    def __enter__(self):
        self.profile, self.session = tempfile.TemporaryDirectory(ignore_cleanup_errors=True), {}
        self.process = subprocess.Popen(["sh", "-c", START, self.profile.name], stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        target = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **target)
        return self

    def __exit__(self, *_):
        self.process.stdin.close()
        self.process.wait()
        self.profile.cleanup()

    def call(self, method, **params):
        """Sends a command, and returns its result."""
        self.process.stdin.write(json.dumps({"id": 1, "method": method, "params": params, **self.session}).encode() + b"\0")
        self.process.stdin.flush()
        while True:
            message = json.loads(bytes(iter(lambda: self.process.stdout.read(1)[0], 0)))
            if "id" in message:
                return message["result"]

    def visit(self, address):
        """Goes to an address, and gives the page time to load."""
        self.call("Page.navigate", url=address)
        time.sleep(3)

    def evaluate(self, script):
        """Returns the value of JavaScript in the page."""
        return self.call("Runtime.evaluate", expression=script, returnByValue=True)["result"]["value"]
