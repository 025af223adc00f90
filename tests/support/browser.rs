//! A headless Chromium, driven by the DevTools protocol over a pipe.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};

use super::harness::skip_unless_installed;

use super::dashboard::wait_for;

/// The command that starts Chromium, which reads from file descriptor 3 and writes to 4. No host
/// name resolves, so pages can reach only loopback and the lab.
const START_COMMAND: &str = "exec chromium --headless --no-sandbox --disable-gpu --remote-debugging-pipe --no-proxy-server \
    --hide-scrollbars --disable-background-networking --host-resolver-rules='MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE 10.77.0.*' \
    --user-data-dir=\"$0\" about:blank 3<&0 4>&1 </dev/null >/dev/null 2>&1";

/// A browser with one tab. The process exits on drop.
pub struct Browser {
    child: Child,
    output: BufReader<ChildStdout>,
    session: Option<Value>,
    /// Uncaught script exceptions, and violations of the Content Security Policy.
    pub errors: Vec<String>,
    _profile: tempfile::TempDir,
}

impl Browser {
    /// Starts a browser, and opens a link. Skips the test if Chromium is not installed.
    pub fn open(link: &str) -> Self {
        skip_unless_installed("chromium");
        let profile = tempfile::tempdir().unwrap();

        let mut command = Command::new("sh");
        // Chromium creates a socket below TMPDIR, whose path may be too long for a socket.
        command
            .args(["-c", START_COMMAND])
            .arg(profile.path())
            .env_remove("TMPDIR")
            .env_remove("LD_LIBRARY_PATH");
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();

        let output = BufReader::new(child.stdout.take().unwrap());
        let mut browser = Self {
            child,
            output,
            session: None,
            errors: Vec::new(),
            _profile: profile,
        };

        let target = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let session = browser.call(
            "Target.attachToTarget",
            json!({ "targetId": target["targetId"], "flatten": true }),
        );
        browser.session = Some(session["sessionId"].clone());
        for domain in ["Runtime", "Log", "Page"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }

        browser.set_screen(1280, "light");
        browser.call("Page.navigate", json!({ "url": link }));
        browser
    }

    /// Sends a DevTools command, and returns its result. Records page errors that arrive meanwhile.
    fn call(&mut self, method: &str, params: Value) -> Value {
        let mut command = json!({ "id": 1, "method": method, "params": params });
        if let Some(session) = &self.session {
            command["sessionId"] = session.clone();
        }
        self.child
            .stdin
            .as_mut()
            .unwrap()
            .write_all(format!("{command}\0").as_bytes())
            .unwrap();

        loop {
            let mut bytes = Vec::new();
            self.output.read_until(0, &mut bytes).unwrap();
            assert_eq!(bytes.pop(), Some(0), "Chromium has ended");
            let message: Value = serde_json::from_slice(&bytes).unwrap();
            match message["method"].as_str() {
                None => return message["result"].clone(),
                Some("Page.javascriptDialogOpening") => {
                    panic!("a script of a message has run: {message}")
                }
                Some("Runtime.exceptionThrown") => self.errors.push(message.to_string()),
                Some(_) if message["params"]["entry"]["source"] == "security" => {
                    self.errors.push(message.to_string())
                }
                Some(_) => {}
            }
        }
    }

    /// Accepts certificates of unknown authorities, such as the cluster's own.
    pub fn ignore_certificate_errors(&mut self) {
        self.call(
            "Security.setIgnoreCertificateErrors",
            json!({ "ignore": true }),
        );
    }

    /// Chooses an item of JupyterLab's menu, which only reacts to real mouse events.
    pub fn choose_menu_item(&mut self, menu: &str, item: &str) {
        for (class, label) in [("lm-MenuBar-itemLabel", menu), ("lm-Menu-itemLabel", item)] {
            let find = format!(
                "[...document.getElementsByClassName('{class}')].find(e => e.innerText == {}).getBoundingClientRect().toJSON()",
                json!(label)
            );
            let area = wait_for(label, 60, || {
                let area = self.evaluate(&find);
                area["x"]
                    .as_f64()
                    .zip(area["y"].as_f64())
                    .ok_or(String::new())
            });
            for kind in ["mouseMoved", "mousePressed", "mouseReleased"] {
                self.call(
                    "Input.dispatchMouseEvent",
                    json!({ "type": kind, "x": area.0 + 5.0, "y": area.1 + 5.0, "button": "left", "clickCount": 1 }),
                );
            }
        }
    }

    /// Adds a header such as `Name: value` to all requests.
    pub fn send_header(&mut self, header: &str) {
        let (name, value) = header.split_once(": ").unwrap();
        self.call("Network.enable", json!({}));
        self.call(
            "Network.setExtraHTTPHeaders",
            json!({ "headers": { name: value } }),
        );
    }

    /// Sets a cookie such as `name=value` for the server at `address:port`.
    pub fn set_cookie(&mut self, address: &str, cookie: &str) {
        let (name, value) = cookie.split_once('=').unwrap();
        self.call(
            "Network.setCookie",
            json!({ "name": name, "value": value, "url": format!("http://{address}/") }),
        );
    }

    /// Evaluates JavaScript in the page; `null` if that fails, as while a page loads.
    pub fn evaluate(&mut self, script: &str) -> Value {
        self.call(
            "Runtime.evaluate",
            json!({ "expression": script, "returnByValue": true }),
        )["result"]["value"]
            .clone()
    }

    /// Navigates to a relative URL, and waits until the page is loaded.
    pub fn visit(&mut self, address: &str) {
        self.evaluate(&format!(
            "window.isOld = true; location = {}",
            json!(address)
        ));
        wait_for(address, 30, || {
            let is_loaded = self.evaluate("!window.isOld && document.readyState === 'complete'");
            if is_loaded == true {
                Ok(())
            } else {
                Err(String::new())
            }
        });
    }

    /// Returns the visible text of the first element that a selector matches; empty if there is
    /// none.
    pub fn text_of(&mut self, selector: &str) -> String {
        let text = self.evaluate(&format!(
            "document.querySelector({}).innerText",
            json!(selector)
        ));
        text.as_str().unwrap_or_default().to_owned()
    }

    /// Waits until an element shows a text, and returns all its text.
    pub fn wait_for_text(&mut self, selector: &str, text: &str, seconds: u64) -> String {
        wait_for(&format!("`{text}` in {selector}"), seconds, || {
            let shown = self.text_of(selector);
            if shown.contains(text) {
                Ok(shown)
            } else {
                Err(self.text_of("body"))
            }
        })
    }

    /// Clicks the first element that a selector matches.
    pub fn click(&mut self, selector: &str) {
        assert_eq!(
            self.evaluate(&format!(
                "document.querySelector({}).click(); true",
                json!(selector)
            )),
            true,
            "{selector}"
        );
    }

    /// Sets the width of the window, and the theme that the system prefers.
    pub fn set_screen(&mut self, width: u32, theme: &str) {
        self.call(
            "Emulation.setDeviceMetricsOverride",
            json!({ "width": width, "height": 800, "deviceScaleFactor": 1, "mobile": false }),
        );
        self.call(
            "Emulation.setEmulatedMedia",
            json!({ "features": [{ "name": "prefers-color-scheme", "value": theme }] }),
        );
    }

    /// Checks that the page has no error and fits 380 pixels. Saves screenshots in
    /// `$SDTD_SCREENSHOTS`, if that is set.
    pub fn check_appearance(&mut self, name: &str) {
        for (width, theme) in [
            (380, "dark"),
            (380, "light"),
            (1280, "dark"),
            (1280, "light"),
        ] {
            self.set_screen(width, theme);
            wait_for(&format!("{name} fits {width} px"), 5, || {
                let used = self.evaluate("document.documentElement.scrollWidth");
                if used.as_u64() <= Some(width.into()) {
                    Ok(())
                } else {
                    Err(used.to_string())
                }
            });

            if let Some(folder) = std::env::var_os("SDTD_SCREENSHOTS") {
                std::thread::sleep(std::time::Duration::from_millis(300));
                let picture = self.call(
                    "Page.captureScreenshot",
                    json!({ "captureBeyondViewport": true }),
                );
                let bytes = BASE64_STANDARD
                    .decode(picture["data"].as_str().unwrap())
                    .unwrap();
                std::fs::write(
                    Path::new(&folder).join(format!("{name}-{width}-{theme}.png")),
                    bytes,
                )
                .unwrap();
            }
        }

        assert!(
            !self.text_of("body").contains("template error"),
            "{}",
            self.text_of("body")
        );
        assert_eq!(self.errors, [""; 0], "{name}");
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Chromium exits when its pipe is closed.
        drop(self.child.stdin.take());
        let _ = self.child.wait();
    }
}
