//! A headless Chromium, driven through its DevTools protocol.

use crate::{Need, require};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use std::path::PathBuf;
use std::process::Stdio;
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::{WebSocketStream, client_async};

/// How long the page may take to show something, in milliseconds.
const TIMEOUT_MS: u32 = 60_000;

/// A browser with one page.
#[derive(Debug)]
pub struct Page {
    socket: WebSocketStream<TcpStream>,
    session: String,
    last: u64,
    _browser: Child,
    _profile: TempDir,
}

impl Page {
    /// Opens an address; `None`, with a message, if this machine has no Chromium.
    pub async fn open(address: &str) -> Option<Self> {
        let program = find(&["chromium", "chromium-browser", "google-chrome"]);
        let program = require(Need::Peer("Chromium"), program)?;
        let profile = tempfile::tempdir().unwrap();
        let mut browser = Command::new(program)
            // The sandbox does not work for root, and only our own page is opened.
            .args(["--headless=new", "--no-sandbox", "--disable-gpu", "--no-first-run"])
            .args(["--disable-dev-shm-usage", "--disable-background-networking"])
            .args(["--remote-debugging-port=0", "--window-size=1300,800", "about:blank"])
            .arg(format!("--user-data-dir={}", profile.path().display()))
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let mut lines = BufReader::new(browser.stderr.take().unwrap()).lines();
        let url = loop {
            let line = lines.next_line().await.unwrap().expect("Chromium says where it listens");
            if let Some(url) = line.strip_prefix("DevTools listening on ") {
                break url.to_owned();
            }
        };
        let host = url.split('/').nth(2).unwrap().to_owned();
        // Reads the rest of the output, so that a full pipe never blocks the browser.
        drop(quorate_seams::spawn_detached(async move {
            while let Ok(Some(_)) = lines.next_line().await {}
        }));
        let stream = TcpStream::connect(host).await.unwrap();
        let (socket, _) = client_async(url, stream).await.unwrap();
        let session = String::new();
        let mut page = Self { socket, session, last: 0, _browser: browser, _profile: profile };
        let made = page.call("Target.createTarget", json!({ "url": "about:blank" })).await;
        let attach = json!({ "targetId": made["targetId"], "flatten": true });
        let session = page.call("Target.attachToTarget", attach).await;
        session["sessionId"].as_str().unwrap().clone_into(&mut page.session);
        page.call("Page.enable", json!({})).await;
        page.visit(address).await;
        Some(page)
    }

    /// Goes to an address, even if the page is already open.
    pub async fn visit(&mut self, address: &str) {
        self.call("Page.navigate", json!({ "url": address })).await;
        while self.hear().await["method"] != "Page.loadEventFired" {}
    }

    /// Gives the page the size of a phone held upright.
    pub async fn shrink(&mut self) {
        let size = json!({ "width": 390, "height": 800, "deviceScaleFactor": 1, "mobile": true });
        self.call("Emulation.setDeviceMetricsOverride", size).await;
    }

    /// Checks that the page is not wider than the window: on a phone, people would have to scroll sideways.
    pub async fn fits(&mut self) {
        let parts = "[...document.querySelectorAll('html, main, .page, #details')]";
        self.until(&format!(
            "{parts}.every((one) => one.scrollWidth <= Math.max(1, one.clientWidth))"
        ))
        .await;
    }

    /// Saves a screenshot for people, if `SCREENSHOTS` names a directory.
    pub async fn picture(&mut self, name: &str) {
        let Some(dir) = std::env::var_os("SCREENSHOTS").map(PathBuf::from) else { return };
        let taken = self.call("Page.captureScreenshot", json!({ "format": "png" })).await;
        let bytes = BASE64.decode(taken["data"].as_str().unwrap()).unwrap();
        std::fs::write(dir.join(name).with_extension("png"), bytes).unwrap();
    }

    async fn hear(&mut self) -> Value {
        loop {
            if let Message::Text(text) = self.socket.next().await.unwrap().unwrap() {
                return serde_json::from_str(&text).unwrap();
            }
        }
    }

    /// Calls a method of the DevTools protocol.
    pub async fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.last += 1;
        let mut call = json!({ "id": self.last, "method": method, "params": parameters });
        if !self.session.is_empty() {
            call["sessionId"] = json!(self.session);
        }
        self.socket.send(Message::text(call.to_string())).await.unwrap();
        loop {
            let answer = self.hear().await;
            if answer["id"] == self.last {
                assert!(answer["error"].is_null(), "{method}: {answer}");
                return answer["result"].clone();
            }
        }
    }

    /// Runs a function body in the page and returns its result.
    pub async fn run(&mut self, body: &str) -> Value {
        let expression = format!("(async () => {{ {body} }})()");
        let wanted =
            json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let answer = self.call("Runtime.evaluate", wanted).await;
        assert!(answer["exceptionDetails"].is_null(), "{body}: {answer}");
        answer["result"]["value"].clone()
    }

    /// Waits until an expression is true in the page.
    pub async fn until(&mut self, condition: &str) {
        let found = self
            .run(&format!(
                "const end = performance.now() + {TIMEOUT_MS};
                 while (performance.now() < end) {{
                   if ({condition}) return '';
                   await new Promise((done) => setTimeout(done, 20));
                 }}
                 return document.body.innerText || 'nothing';"
            ))
            .await;
        assert_eq!(found, "", "{condition} has not come true; the page shows the text on the left");
    }

    /// Waits until an element shows a text.
    pub async fn shows(&mut self, selector: &str, text: &str) {
        let (selector, text) = (json!(selector), json!(text));
        let all = format!("[...document.querySelectorAll({selector})]");
        self.until(&format!("{all}.some((one) => one.textContent.includes({text}))")).await;
    }

    /// Clicks the first element that shows a text.
    pub async fn click(&mut self, selector: &str, text: &str) {
        self.shows(selector, text).await;
        let (selector, text) = (json!(selector), json!(text));
        let all = format!("[...document.querySelectorAll({selector})]");
        self.run(&format!("{all}.find((one) => one.textContent.includes({text})).click();")).await;
    }

    /// Types a text into the focused element.
    pub async fn write(&mut self, text: &str) {
        self.call("Input.insertText", json!({ "text": text })).await;
    }

    /// Presses a key.
    pub async fn press(&mut self, key: &str) {
        let text = if key.len() == 1 { key } else { "" };
        for kind in ["keyDown", "keyUp"] {
            let event = json!({ "type": kind, "key": key, "text": text });
            self.call("Input.dispatchKeyEvent", event).await;
        }
    }
}

/// The first program of these names on this machine.
pub fn find(names: &[&str]) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let folders: Vec<PathBuf> = std::env::split_paths(&path).collect();
    let files = names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    files.into_iter().find(|file| file.is_file())
}
