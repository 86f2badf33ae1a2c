//! Artifacts from registries.

use crate::fake::{Answer, RecordedRequest, Registry, held, images, manifest, status, with_header};
use bytes::Bytes;
use futures::future::join_all;
use hyper::Response;
use hyper::header::{LOCATION, RETRY_AFTER, WWW_AUTHENTICATE};
use quorate_executor::{Login, Pull, PullPolicy};
use quorate_images::{Digest, Failure};

const PROGRAM: &[u8] = b"\0asm program";

fn login(registry: &str, password: &str) -> Pull {
    let login =
        Login { registry: registry.into(), user: "team".into(), password: password.to_owned() };
    Pull { logins: vec![login], ..Pull::default() }
}

/// Answers as a registry that has [`PROGRAM`] and its manifest.
fn artefact(asked: &RecordedRequest) -> Answer {
    held(&[manifest(PROGRAM), PROGRAM.into()], asked)
}

fn challenge(header: &str) -> Answer {
    with_header(401, WWW_AUTHENTICATE, header)
}

#[tokio::test]
async fn an_artefact_is_fetched_once_and_cached() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = manifest(PROGRAM);
    let registry = Registry::of(&[manifest.clone(), Bytes::from_static(PROGRAM)]).await;
    let (images, reference) = (images(dir.path()), registry.reference(&manifest));
    let pull = Pull::default();
    let all = join_all((0..8).map(|_| images.fetch(&reference, &pull))).await;
    for path in all {
        assert_eq!(std::fs::read(path.unwrap()).unwrap(), PROGRAM);
    }
    let paths: Vec<String> = registry.asked().into_iter().map(|asked| asked.path).collect();
    let (of_manifest, of_program) = (Digest::of(&manifest), Digest::of(PROGRAM));
    let expected = [
        format!("/v2/team/web/manifests/{of_manifest}"),
        format!("/v2/team/web/blobs/{of_program}"),
    ];
    assert_eq!(paths, expected, "each part is asked for once");
    drop(registry);
    let never = Pull { policy: PullPolicy::Never, ..pull };
    let again = crate::fake::images(dir.path()).fetch(&reference, &never).await;
    assert_eq!(std::fs::read(again.unwrap()).unwrap(), PROGRAM);
}

#[tokio::test]
async fn an_index_resolves_to_the_manifest_of_the_platform() {
    let inner = manifest(PROGRAM);
    let digest = Digest::of(&inner);
    let index = Bytes::from(format!(
        r#"{{"manifests":[{{"digest":"{digest}","platform":{{"os":"wasip1","architecture":"wasm"}}}}]}}"#
    ));
    let registry = Registry::of(&[index.clone(), inner, Bytes::from_static(PROGRAM)]).await;
    assert_eq!(registry.fetch(&index, &Pull::default()).await.unwrap(), PROGRAM);
}

#[tokio::test]
async fn a_digest_mismatch_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let registry = Registry::start(|asked| match asked.path.contains("/manifests/") {
        true => Response::new(manifest(PROGRAM).into()),
        false => Response::new(Bytes::from_static(b"another").into()),
    })
    .await;
    let (images, reference) = (images(dir.path()), registry.reference(&manifest(PROGRAM)));
    let refused = images.fetch(&reference, &Pull::default()).await.unwrap_err();
    assert!(matches!(refused, Failure::Damaged { .. }), "{refused}");
    let lost = images.fetch(&registry.reference(b"no manifest"), &Pull::default()).await;
    assert!(matches!(lost, Err(Failure::Damaged { .. })), "{lost:?}");
}

#[tokio::test]
async fn a_bearer_challenge_gets_a_token_from_its_realm() {
    let dir = tempfile::tempdir().unwrap();
    let manifest = manifest(PROGRAM);
    // `Basic` of team:secret.
    let known = "Basic dGVhbTpzZWNyZXQ=";
    let tokens = Registry::start(move |asked| match asked.authorization.as_deref() {
        Some(shown) if shown == known => Response::new(r#"{"token":"t1"}"#.into()),
        _ => status(401),
    })
    .await;
    let realm = format!(
        r#"Bearer realm="http://{}/token",service="web",scope="repository:team/web:pull""#,
        tokens.address
    );
    let registry = Registry::start(move |asked| match asked.authorization.as_deref() {
        Some("Bearer t1") => artefact(asked),
        _ => challenge(&realm),
    })
    .await;
    let (images, reference) = (images(dir.path()), registry.reference(&manifest));
    let host = registry.address.to_string();
    let nobody = images.fetch(&reference, &Pull::default()).await.unwrap_err();
    assert!(nobody.to_string().contains("name a pull secret"), "{nobody}");
    let wrong = images.fetch(&reference, &login(&host, "guess")).await.unwrap_err();
    assert!(wrong.to_string().contains("may lack access"), "{wrong}");
    let elsewhere = images.fetch(&reference, &login("example.com", "secret")).await.unwrap_err();
    assert!(elsewhere.to_string().contains("name a pull secret"), "{elsewhere}");
    images.fetch(&reference, &login(&host, "secret")).await.unwrap();
    assert_eq!(tokens.asked()[0].path, "/token?service=web&scope=repository:team/web:pull");
    let shown: Vec<_> =
        registry.asked().into_iter().filter_map(|asked| asked.authorization).collect();
    assert_eq!(shown, ["Bearer t1"; 2], "the password is for who gives tokens");
}

#[tokio::test]
async fn an_overloaded_token_server_is_not_a_denial() {
    let tokens = Registry::start(|_| with_header(429, RETRY_AFTER, "0")).await;
    let realm = format!("Bearer realm=\"http://{}/token\"", tokens.address);
    let registry = Registry::start(move |_| challenge(&realm)).await;
    let failed = registry.fetch(b"x", &Pull::default()).await.unwrap_err();
    assert!(failed.is_transient() && failed.to_string().contains("429"), "{failed}");
}

#[tokio::test]
async fn of_several_logins_for_a_registry_each_is_tried() {
    // `Basic` of team:secret.
    let registry = Registry::start(move |asked| match asked.authorization.as_deref() {
        Some("Basic dGVhbTpzZWNyZXQ=") => artefact(asked),
        Some(_) => status(403),
        None => challenge("Basic"),
    })
    .await;
    let host = registry.address.to_string();
    let mut pull = login(&format!("{host}/others"), "never shown");
    pull.logins.extend(login(&host, "guess").logins);
    pull.logins.extend(login(&format!("{host}/team"), "secret").logins);
    registry.fetch(&manifest(PROGRAM), &pull).await.unwrap();
    assert_eq!(registry.asked().len(), 4, "the login that works is kept for the program");
}

#[tokio::test]
async fn access_to_a_cached_artifact_is_checked_at_its_registry() {
    let registry = Registry::start(move |asked| match asked.authorization.as_deref() {
        Some("Basic dGVhbTpzZWNyZXQ=") => artefact(asked),
        Some(_) => status(403),
        None => challenge("Basic"),
    })
    .await;
    let dir = tempfile::tempdir().unwrap();
    let images = images(dir.path());
    let image = registry.reference(&manifest(PROGRAM)).to_string();
    let host = registry.address.to_string();
    let right = login(&host, "secret");
    images.artifact(&image, &right).await.unwrap();
    images.check_access(&image, &right).await.unwrap();
    for refused in
        [Pull::default(), login(&host, "guess"), Pull { policy: PullPolicy::Never, ..right }]
    {
        assert!(images.check_access(&image, &refused).await.is_err(), "{refused:?}");
    }
}

#[tokio::test]
async fn credentials_are_not_sent_to_a_redirect_target() {
    let storage = Registry::of(&[Bytes::from_static(PROGRAM)]).await;
    let place = format!("http://{}/store/{}", storage.address, Digest::of(PROGRAM));
    let registry = Registry::start(move |asked| match asked.authorization {
        None => challenge("Basic"),
        Some(_) if asked.path.contains("/manifests/") => artefact(asked),
        Some(_) => with_header(307, LOCATION, &place),
    })
    .await;
    let pull = login(&registry.address.to_string(), "secret");
    assert_eq!(registry.fetch(&manifest(PROGRAM), &pull).await.unwrap(), PROGRAM);
    let asked = storage.asked();
    assert_eq!((asked.len(), &asked[0].authorization), (1, &None));
}

#[tokio::test]
async fn bearer_is_preferred_to_basic_authentication() {
    let tokens = Registry::start(|_| Response::new(Bytes::from(r#"{"token":"t1"}"#).into())).await;
    let realm = tokens.address;
    let registry = Registry::start(move |asked| match asked.authorization.as_deref() {
        Some("Bearer t1") => artefact(asked),
        _ => {
            let refused = Response::builder().status(401).header(WWW_AUTHENTICATE, "Basic realm=x");
            let bearer = format!("Bearer realm=\"http://{realm}/token\"");
            refused.header(WWW_AUTHENTICATE, bearer).body(Bytes::new().into()).unwrap()
        }
    })
    .await;
    registry.fetch(&manifest(PROGRAM), &Pull::default()).await.unwrap();
}

#[tokio::test]
async fn an_unreachable_registry_is_transient_and_a_missing_artefact_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let registry = Registry::of(&[]).await;
    let (images, reference) = (images(dir.path()), registry.reference(b"x"));
    let missing = images.fetch(&reference, &Pull::default()).await.unwrap_err();
    assert!(!missing.is_transient(), "{missing}");
    drop(registry);
    let gone = images.fetch(&reference, &Pull::default()).await.unwrap_err();
    assert!(gone.is_transient(), "{gone}");
}

#[tokio::test]
async fn a_public_artefact_is_fetched_despite_an_expired_login() {
    let tokens = Registry::start(|asked| match asked.authorization {
        Some(_) => status(401),
        None => Response::new(r#"{"token":"public"}"#.into()),
    })
    .await;
    let registry = behind(&tokens, "public").await;
    let pull = login(&registry.address.to_string(), "expired");
    registry.fetch(&manifest(PROGRAM), &pull).await.unwrap();
}

#[tokio::test]
async fn a_redirect_target_cannot_ask_for_the_login() {
    let tokens = Registry::start(|_| Response::new(r#"{"token":"public"}"#.into())).await;
    let other = behind(&tokens, "public").await;
    let at = other.address;
    let registry =
        Registry::start(move |asked| with_header(307, LOCATION, &format!("//{at}{}", asked.path)))
            .await;
    let pull = login(&registry.address.to_string(), "secret");
    registry.fetch(&manifest(PROGRAM), &pull).await.unwrap();
    for asked in [tokens.asked(), registry.asked()].concat() {
        assert_eq!((asked.authorization, &*asked.body), (None, ""));
    }
}

/// A registry that wants this token, and names no scope.
async fn behind(tokens: &Registry, token: &str) -> Registry {
    let realm = format!("Bearer realm=\"http://{}/token\",service=web", tokens.address);
    let valid = Some(format!("Bearer {token}"));
    Registry::start(move |asked| match asked.authorization == valid {
        true => artefact(asked),
        false => challenge(&realm),
    })
    .await
}

#[tokio::test]
async fn a_large_token_is_requested_with_get_or_oauth_and_always_with_a_scope() {
    let rest = "client_id=quorate&scope=repository:team/web:pull&service=web";
    for (user, request) in [
        ("team", "GET /token?service=web&scope=repository:team/web:pull ".to_owned()),
        ("team", format!("POST /token grant_type=password&username=team&password=a%2Bb&{rest}")),
        (
            Login::IDENTITY_TOKEN_USER,
            format!("POST /token grant_type=refresh_token&refresh_token=a%2Bb&{rest}"),
        ),
    ] {
        let token = "t".repeat(200_000);
        let body = format!(r#"{{"token":"","access_token":"{token}"}}"#);
        let tokens = Registry::start(move |it| {
            match format!("{} {} {}", it.method, it.path, it.body) == request {
                true => Response::new(body.clone().into()),
                false => status(405),
            }
        })
        .await;
        let registry = behind(&tokens, &token).await;
        let mut pull = login(&registry.address.to_string(), "a+b");
        pull.logins[0].user = user.to_owned();
        registry.fetch(&manifest(PROGRAM), &pull).await.unwrap();
    }
}

#[tokio::test]
async fn an_identity_token_is_not_redirected_to_another_server() {
    let other = Registry::of(&[]).await;
    let place = format!("http://{}/token", other.address);
    let tokens = Registry::start(move |_| with_header(307, LOCATION, &place)).await;
    let registry = behind(&tokens, "t").await;
    let mut pull = login(&registry.address.to_string(), "secret");
    pull.logins[0].user = Login::IDENTITY_TOKEN_USER.to_owned();
    registry.fetch(b"x", &pull).await.unwrap_err();
    assert_eq!((tokens.asked().len(), other.asked().len()), (1, 0));
}

#[tokio::test]
async fn a_manifest_is_limited_in_size_even_if_the_node_has_its_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let large = Bytes::from(vec![b' '; (4 << 20) + 1]);
    let registry = Registry::of(&[manifest(&large), large.clone()]).await;
    let (images, pull) = (images(dir.path()), Pull::default());
    for _ in 0..2 {
        let error = images.fetch(&registry.reference(&large), &pull).await.unwrap_err();
        assert!(error.to_string().contains("is larger than"), "{error}");
        images.fetch(&registry.reference(&manifest(&large)), &pull).await.unwrap();
    }
}
