//! Buckets that differ from Amazon's, and links that are slow or break.

use super::location::Location;
use super::{S3Credentials, S3Options};
use quorate_seams::sync::Mutex;
use quorate_seams::{ManualClock, Seams, Task, spawn};
use std::future::ready;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpSocket;

const OK: &str = "HTTP/1.1 200 OK\r\netag: \"1\"\r\n";

/// `s3://b/c` on a server that answers by the head of each request. On `clock`, it reads 32 KiB of a body in a second.
fn bucket(
    clock: Option<Arc<ManualClock>>,
    answer: impl FnMut(&str) -> String + Send + 'static,
) -> (Location, Task<()>) {
    bucket_with(S3Options::default().credentials("access", "secret"), clock, answer)
}

fn bucket_with(
    options: S3Options,
    clock: Option<Arc<ManualClock>>,
    mut answer: impl FnMut(&str) -> String + Send + 'static,
) -> (Location, Task<()>) {
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_recv_buffer_size(128 << 10).unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let endpoint = format!("http://{}", socket.local_addr().unwrap());
    let (listener, mut seams) = (socket.listen(8).unwrap(), Seams::system());
    if let Some(clock) = clock.clone() {
        seams.clock = clock;
    }
    let server = spawn(async move {
        for _ in 0..2000 {
            let (mut stream, mut head) =
                (BufReader::new(listener.accept().await.unwrap().0), String::new());
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            let length = head.lines().find_map(|it| it.strip_prefix("content-length: "));
            let mut body = vec![0; length.map_or(0, |it| it.parse().unwrap())];
            for chunk in body.chunks_mut(32 << 10) {
                stream.read_exact(chunk).await.unwrap();
                if let Some(clock) = &clock {
                    clock.advance(Duration::from_secs(1));
                }
            }
            stream.write_all(answer(&head).as_bytes()).await.unwrap();
        }
    });
    (options.endpoint(endpoint).locate("s3://b/c", &seams).unwrap(), server)
}

fn listing(content: &str) -> String {
    format!("{OK}\r\n<ListBucketResult>{content}</ListBucketResult>")
}

/// The answers of a vendor whose documents begin with `prolog`, and whose roots have `attributes`.
fn vendor(head: &str, prolog: &str, attributes: &str) -> String {
    let (root, content) = match head.split(' ').next().unwrap() {
        "GET" => {
            ("ListBucketResult", "<Contents><Key>c/a</Key><Generation>1</Generation></Contents>")
        }
        "POST" if head.contains("uploadId=7") => ("CompleteMultipartUploadResult", ""),
        "POST" => ("InitiateMultipartUploadResult", "<UploadId>7</UploadId>"),
        _ => return format!("{OK}\r\n"),
    };
    format!("{OK}\r\n{prolog}<{root}{attributes}>{content}</{root}>\n")
}

async fn upload(folder: &Location, bytes: u64) -> Result<(), crate::Error> {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len(bytes).unwrap();
    folder.upload(file.path(), "a").await
}

async fn download(answer: fn(usize) -> String) -> Result<String, crate::Error> {
    let (object, _server) = bucket(None, move |head| {
        let range = head.lines().find_map(|it| it.strip_prefix("range: bytes="));
        answer(range.map_or(0, |it| it.trim_end_matches('-').parse().unwrap()))
    });
    let dir = tempfile::tempdir().unwrap();
    Ok(std::fs::read_to_string(object.download(dir.path()).await?).unwrap())
}

/// Promises the rest of ten digits, and breaks off after two.
fn two_digits(from: usize) -> String {
    let head = if from == 0 { OK.to_owned() } else { OK.replace("200 OK", "206 Partial Content") };
    let (rest, next) = (10 - from, from + 1);
    format!("{head}content-range: bytes {from}-9/10\r\ncontent-length: {rest}\r\n\r\n{from}{next}")
}

#[tokio::test]
async fn answers_are_read_in_any_namespace() {
    for (prolog, attributes) in [
        ("<?xml version='1.0'?>", " xmlns='http://doc.s3.amazonaws.com/2006-03-01'"),
        ("\u{feff} \n<?xml version='1.0'?>\n  ", ""),
        ("", "\n xmlns:other=\"urn:other\" xmlns=\"urn:vendor\""),
    ] {
        let (folder, _server) = bucket(None, move |head| vendor(head, prolog, attributes));
        assert_eq!(folder.list().await.unwrap(), ["a"]);
        upload(&folder, 1).await.unwrap();
    }
}

#[tokio::test]
async fn an_upload_fails_if_its_completion_has_an_error_for_a_body() {
    let (folder, _server) = bucket(None, |head| match head.contains("uploadId=7") {
        true => format!("{OK}\r\n<Error><Code>InvalidPart</Code></Error>"),
        false => vendor(head, "", ""),
    });
    assert!(upload(&folder, 1).await.unwrap_err().to_string().contains("InvalidPart"));
}

#[tokio::test]
async fn a_part_may_take_longer_than_the_timeout_while_it_makes_progress() {
    let (folder, _server) = bucket(Some(ManualClock::new()), |head| vendor(head, "", ""));
    upload(&folder, 8 << 20).await.unwrap();
}

#[tokio::test]
async fn a_truncated_listing_without_a_token_is_continued_or_fails() {
    const FIRST: &str = "<IsTruncated>true</IsTruncated><Contents><Key>c/a</Key></Contents>";
    let (folder, _server) = bucket(None, |head| {
        listing(if head.contains("marker=c%2Fa") {
            "<Contents><Key>c/b</Key></Contents>"
        } else {
            FIRST
        })
    });
    assert_eq!(folder.list().await.unwrap(), ["a", "b"]);
    let (folder, _server) = bucket(None, |_| listing(FIRST));
    assert!(folder.list().await.unwrap_err().to_string().contains("cannot be continued"));
}

#[tokio::test]
async fn a_listing_without_an_end_fails() {
    let (folder, _server) =
        bucket(None, |_| listing("<NextContinuationToken>more</NextContinuationToken>"));
    let error = folder.list().await.unwrap_err().to_string();
    assert!(error.contains("does not end within 1000 pages"), "{error}");
}

#[tokio::test]
async fn a_download_resumes_for_as_long_as_it_gets_further() {
    assert_eq!(download(two_digits).await.unwrap(), "0123456789");
    let without_ranges =
        |from| if from == 0 { two_digits(0) } else { format!("{OK}\r\n0123456789") };
    assert_eq!(download(without_ranges).await.unwrap(), "0123456789");
    download(|_| two_digits(0)).await.unwrap_err();
}

#[tokio::test]
async fn a_download_joins_no_pieces_that_do_not_fit() {
    let replaced = download(|from| two_digits(from).replace("\"1\"", &format!("\"{from}\"")));
    assert!(replaced.await.unwrap_err().to_string().contains("was replaced"));
    let shifted = download(|from| two_digits(2 * from));
    assert!(shifted.await.unwrap_err().to_string().contains("another range"));
}

/// A bucket that accepts each session token for one request, and options that get the current one.
fn bucket_with_expiring_tokens(
    answer: impl Fn(&str) -> String + Send + 'static,
) -> (Location, Task<()>) {
    let issued = Arc::new(AtomicUsize::new(0));
    let current = Arc::clone(&issued);
    let options = S3Options::default().credentials_from(move || {
        let token = format!("token{}x", current.load(Ordering::SeqCst));
        ready(Ok::<_, io::Error>(S3Credentials::new("access", "secret").session_token(token)))
    });
    bucket_with(options, None, move |head| {
        let token = issued.fetch_add(1, Ordering::SeqCst);
        if head.contains(&format!("X-Amz-Security-Token=token{token}x")) {
            answer(head)
        } else {
            "HTTP/1.1 400 Bad Request\r\n\r\n<Error><Code>ExpiredToken</Code></Error>".to_owned()
        }
    })
}

#[tokio::test]
async fn credentials_are_renewed_between_requests_and_within_transfers() {
    let (folder, _server) = bucket_with_expiring_tokens(|head| vendor(head, "", ""));
    assert_eq!(folder.list().await.unwrap(), ["a"]);
    upload(&folder, (8 << 20) + 1).await.unwrap();
    folder.delete("a").await.unwrap();

    let (object, _server) = bucket_with_expiring_tokens(|head| {
        let range = head.lines().find_map(|it| it.strip_prefix("range: bytes="));
        two_digits(range.map_or(0, |it| it.trim_end_matches('-').parse().unwrap()))
    });
    let dir = tempfile::tempdir().unwrap();
    let file = object.download(dir.path()).await.unwrap();
    assert_eq!(std::fs::read_to_string(file).unwrap(), "0123456789");
}

#[tokio::test]
async fn a_callback_that_fails_or_hangs_fails_the_request() {
    let fails = S3Options::default().credentials_from(|| ready(Err("the vault is sealed")));
    let hangs = S3Options::default()
        .credentials_from(std::future::pending::<io::Result<S3Credentials>>)
        .timeout(Duration::from_millis(10));
    for (options, cause) in [(fails, "the vault is sealed"), (hangs, "no answer")] {
        let (folder, _server) = bucket_with(options, None, |head| vendor(head, "", ""));
        let error = folder.list().await.unwrap_err().to_string();
        assert!(error.contains("no credentials") && error.contains(cause), "{error}");
    }
}

#[tokio::test]
async fn a_header_is_signed_and_sent_when_an_upload_begins() {
    let heads = Arc::new(Mutex::new(Vec::new()));
    let seen = Arc::clone(&heads);
    let options = S3Options::default().credentials("access", "secret");
    let options = options.upload_header("X-Amz-Server-Side-Encryption", "AES256");
    let (folder, _server) = bucket_with(options, None, move |head| {
        seen.lock().push(head.to_owned());
        vendor(head, "", "")
    });
    upload(&folder, 1).await.unwrap();
    let heads = heads.lock();
    assert!(heads[0].contains("x-amz-server-side-encryption: AES256"), "{}", heads[0]);
    assert!(heads[0].contains("SignedHeaders=host%3Bx-amz-server-side-encryption"), "{}", heads[0]);
    assert!(!heads[1].contains("server-side"), "{}", heads[1]);
}
