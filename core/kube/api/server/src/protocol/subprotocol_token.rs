//! The token of a WebSocket, for which pages cannot set the header `Authorization`.
//!
//! As in Kubernetes, the client offers it as one of its subprotocols, beside at least one real subprotocol.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use hyper::HeaderMap;
use hyper::header::{AUTHORIZATION, HeaderValue, SEC_WEBSOCKET_PROTOCOL};

/// The prefix of the subprotocol that contains a token in Base64.
const PREFIX: &str = "base64url.bearer.authorization.k8s.io.";

/// Moves a token from the subprotocols to the header `Authorization`. A malformed one stays, and is refused
/// as an unknown subprotocol.
pub(crate) fn read_token(headers: &mut HeaderMap) {
    let lines =
        headers.get_all(SEC_WEBSOCKET_PROTOCOL).iter().filter_map(|line| line.to_str().ok());
    let offered = lines.flat_map(|line| line.split(',')).map(str::trim);
    let (tokens, others): (Vec<&str>, Vec<&str>) =
        offered.partition(|name| name.starts_with(PREFIX));
    let Some(bearer) = tokens.first().and_then(|name| bearer(name)) else { return };
    let others = HeaderValue::from_str(&others.join(", "));
    headers.remove(SEC_WEBSOCKET_PROTOCOL);
    if let Some(others) = others.ok().filter(|others| !others.is_empty()) {
        headers.insert(SEC_WEBSOCKET_PROTOCOL, others);
    }
    headers.entry(AUTHORIZATION).or_insert(bearer);
}

fn bearer(protocol: &str) -> Option<HeaderValue> {
    let token = URL_SAFE_NO_PAD.decode(protocol.strip_prefix(PREFIX)?).ok()?;
    let mut value =
        HeaderValue::from_str(&format!("Bearer {}", str::from_utf8(&token).ok()?)).ok()?;
    value.set_sensitive(true);
    Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(protocols: &str, authorization: Option<&str>) -> (Option<String>, Option<String>) {
        let mut headers = HeaderMap::new();
        headers.insert(SEC_WEBSOCKET_PROTOCOL, protocols.parse().unwrap());
        if let Some(value) = authorization {
            headers.insert(AUTHORIZATION, value.parse().unwrap());
        }
        read_token(&mut headers);
        let text = |value: &HeaderValue| value.to_str().unwrap().to_owned();
        (headers.get(AUTHORIZATION).map(text), headers.get(SEC_WEBSOCKET_PROTOCOL).map(text))
    }

    #[test]
    fn a_token_is_taken_out_of_the_protocols() {
        let some = |text: &str| Some(text.to_owned());
        let token = format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode("sesame"));
        let both = format!("v5.channel.k8s.io, {token}, v4.channel.k8s.io");
        let rest = some("v5.channel.k8s.io, v4.channel.k8s.io");
        assert_eq!(read(&both, None), (some("Bearer sesame"), rest));
        assert_eq!(read(&token, None), (some("Bearer sesame"), None));
        assert_eq!(read(&token, Some("Bearer own")).0, some("Bearer own"), "a header counts first");
        for other in ["v5.channel.k8s.io", &format!("{PREFIX}???"), &format!("{PREFIX}Cgo")] {
            assert_eq!(read(other, None), (None, some(other)));
        }
    }
}
