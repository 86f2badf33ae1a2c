//! The fallback provider beside rustls' own.

#![allow(deprecated, reason = "the peer is the provider for ring, which rustls deprecates")]

use super::{KEY, chain};
use crate::{AnyServer, fallback_provider};
use rustls::crypto::{CryptoProvider, ring};
use rustls::pki_types::PrivateKeyDer;
use rustls::{ClientConfig, ClientConnection, Connection, Error, ServerConfig, ServerConnection};
use std::io::{Read, Write};
use std::sync::Arc;

const CHAIN: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../fuzz/corpus/chain/valid");

/// The first four bytes choose a cipher suite, a key exchange, a byte of the records and the bits to
/// flip in it. The rest is the data.
pub(super) fn compare(input: &[u8]) {
    let Some((&[suite, group, position, bits], data)) = input.split_first_chunk() else { return };
    let mut peer = ring::default_provider();
    peer.cipher_suites
        .retain(|suite| suite.usable_for_signature_algorithm(rustls::SignatureAlgorithm::ED25519));
    peer.cipher_suites = vec![peer.cipher_suites[usize::from(suite) % peer.cipher_suites.len()]];
    peer.kx_groups = vec![peer.kx_groups[usize::from(group) % peer.kx_groups.len()]];
    let data = &data[..data.len().min(40_000)];

    let [ours, theirs] = [fallback_provider(), ring::default_provider()].map(|provider| {
        let (mut client, mut server) = connect(peer.clone(), provider);
        assert_eq!(receive(&mut client, &send(&mut server, data)).as_deref(), Ok(data));
        assert_eq!(receive(&mut server, &send(&mut client, data)).as_deref(), Ok(data));
        let mut records = send(&mut client, data);
        if let Some(byte) = records.get_mut(usize::from(position)) {
            *byte ^= bits;
        }
        // Which error it is may depend on the ciphertext, and that differs in each connection.
        receive(&mut server, &records).ok()
    });
    assert_eq!(ours, theirs);
}

fn connect(client: CryptoProvider, server: CryptoProvider) -> (Connection, Connection) {
    let [.., certificate] = chain::signed(&std::fs::read(CHAIN).unwrap()).unwrap();
    let server = ServerConfig::builder_with_provider(server.into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate], PrivateKeyDer::Pkcs8(KEY.into()))
        .unwrap();
    let client = ClientConfig::builder_with_provider(client.into())
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(AnyServer::default()))
        .with_no_client_auth();
    let name = "localhost".try_into().unwrap();
    let mut client = ClientConnection::new(client.into(), name).unwrap().into();
    let mut server = ServerConnection::new(server.into()).unwrap().into();
    for _ in 0..3 {
        receive(&mut server, &send(&mut client, &[])).unwrap();
        receive(&mut client, &send(&mut server, &[])).unwrap();
    }
    (client, server)
}

fn send(from: &mut Connection, data: &[u8]) -> Vec<u8> {
    from.writer().write_all(data).unwrap();
    let mut records = Vec::new();
    while from.write_tls(&mut records).unwrap() > 0 {}
    records
}

fn receive(to: &mut Connection, mut records: &[u8]) -> Result<Vec<u8>, Error> {
    let mut data = Vec::new();
    while !records.is_empty() && to.read_tls(&mut records).unwrap() > 0 {
        let length = to.process_new_packets()?.plaintext_bytes_to_read();
        to.reader().take(length as u64).read_to_end(&mut data).unwrap();
    }
    Ok(data)
}
