//! Our provider against rustls' own.

#![allow(deprecated, reason = "the peer is the provider for ring, which rustls deprecates")]

use crate::{Folder, P256};
use quorate_tls::{AnyServer, certified_key, fallback_provider};
use rustls::crypto::{CryptoProvider, ring};
use rustls::sign::SingleCertAndKey;
use rustls::{ClientConfig, ClientConnection, Connection, Error, ServerConfig, ServerConnection};
use std::io::{Read, Write};
use std::sync::Arc;

fn provider() -> Arc<CryptoProvider> {
    Arc::new(fallback_provider())
}

fn keys() -> Option<Folder> {
    let folder = Folder::new()?;
    let p384 = P256.replace("256", "384");
    for (name, key) in
        [("p256", P256), ("p384", &p384), ("rsa", "rsa:2048"), ("ed25519", "ed25519")]
    {
        folder.authority(name, key, "");
    }
    Some(folder)
}

fn sent(from: &mut Connection) -> Vec<u8> {
    let mut bytes = Vec::new();
    while from.write_tls(&mut bytes).unwrap() > 0 {}
    bytes
}

fn receive(to: &mut Connection, mut bytes: &[u8]) -> Result<Vec<u8>, Error> {
    let mut plain = Vec::new();
    while !bytes.is_empty() {
        to.read_tls(&mut bytes).unwrap();
        let length = to.process_new_packets()?.plaintext_bytes_to_read();
        to.reader().take(length as u64).read_to_end(&mut plain).unwrap();
    }
    Ok(plain)
}

/// A client and a server with these providers, after their handshake.
fn connect(
    folder: &Folder,
    key: &str,
    [client, server]: [Arc<CryptoProvider>; 2],
) -> [Connection; 2] {
    let key =
        certified_key(vec![folder.certificate(key)], &folder.read(&format!("{key}.key")), &server)
            .unwrap();
    let server =
        ServerConfig::builder_with_provider(server).with_safe_default_protocol_versions().unwrap();
    let server =
        server.with_no_client_auth().with_cert_resolver(Arc::new(SingleCertAndKey::from(key)));
    let verifier = Arc::new(AnyServer::new(client.clone()));
    let client =
        ClientConfig::builder_with_provider(client).with_safe_default_protocol_versions().unwrap();
    let client =
        client.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    let mut client: Connection =
        ClientConnection::new(client.into(), "localhost".try_into().unwrap()).unwrap().into();
    let mut server: Connection = ServerConnection::new(server.into()).unwrap().into();
    for _ in 0..3 {
        receive(&mut server, &sent(&mut client)).unwrap();
        receive(&mut client, &sent(&mut server)).unwrap();
    }
    [client, server]
}

/// rustls' provider with each suite and group alone, and a key that suits it.
fn peers() -> impl Iterator<Item = (Arc<CryptoProvider>, &'static str)> {
    ring::ALL_CIPHER_SUITES.iter().flat_map(|suite| {
        ring::ALL_KX_GROUPS.iter().zip(["ed25519", "p256", "p384"]).map(move |(group, key)| {
            let peer = CryptoProvider {
                cipher_suites: vec![*suite],
                kx_groups: vec![*group],
                ..ring::default_provider()
            };
            (Arc::new(peer), if format!("{suite:?}").contains("RSA") { "rsa" } else { key })
        })
    })
}

#[test]
fn every_suite_and_group_carries_data_both_ways_in_both_roles() {
    let Some(folder) = keys() else { return };
    for (peer, key) in peers() {
        for providers in [[provider(), peer.clone()], [peer.clone(), provider()]] {
            let mut ends = connect(&folder, key, providers);
            for length in [1, 1, 40_000, 40_000] {
                let data: Vec<u8> = (0..=250).cycle().take(length).collect();
                ends[0].writer().write_all(&data).unwrap();
                let records = sent(&mut ends[0]);
                assert!(receive(&mut ends[1], &records) == Ok(data), "{peer:?}");
                ends.reverse();
            }
        }
    }
}

#[test]
fn changed_cut_and_replayed_records_are_refused_and_no_nonce_repeats() {
    let Some(folder) = keys() else { return };
    let changes: [fn(&mut Vec<u8>); 5] = [
        |record| record[5] ^= 1,
        |record| record[20] ^= 1,
        |record| *record.last_mut().unwrap() ^= 1,
        |record| *record = [&record[..3], &[0, 7], &record[5..12]].concat(),
        |record| record.extend_from_within(..),
    ];
    let record_of = |end: &mut Connection| {
        end.writer().write_all(&[0; 32]).unwrap();
        sent(end)
    };
    for (peer, key) in peers().step_by(3) {
        for change in changes {
            let [mut theirs, mut ours] = connect(&folder, key, [peer.clone(), provider()]);
            assert_ne!(record_of(&mut ours)[13..29], record_of(&mut ours)[13..29]);
            let mut record = record_of(&mut theirs);
            change(&mut record);
            assert_eq!(receive(&mut ours, &record), Err(Error::DecryptError), "{peer:?}");
        }
    }
}

#[test]
fn keys_in_every_form_sign_with_each_of_their_schemes() {
    let Some(folder) = keys() else { return };
    let reference = ring::default_provider().signature_verification_algorithms;
    let ours = provider().signature_verification_algorithms;
    assert_eq!(
        format!("{:?}", (ours.all, ours.mapping)),
        format!("{:?}", (reference.all, reference.mapping))
    );
    for (name, schemes) in [("rsa", 6), ("p256", 1), ("p384", 1)] {
        folder.run(&format!("pkey -in {name}.key -traditional -out traditional.key"));
        for file in [&format!("{name}.key"), "traditional.key"] {
            let own = folder.load(&format!("{name}.crt"), file).unwrap();
            let certificate = webpki::EndEntityCert::try_from(&own.cert[0]).unwrap();
            let verified = reference.mapping.iter().filter_map(|(scheme, algorithms)| {
                let signature = own.key.choose_scheme(&[*scheme])?.sign(b"text").unwrap();
                Some(certificate.verify_signature(algorithms[0], b"text", &signature))
            });
            assert_eq!(verified.collect::<Vec<_>>(), vec![Ok(()); schemes], "{name} {file}");
        }
    }
}

#[test]
fn invalid_key_shares_are_refused() {
    for group in &provider().kx_groups {
        let valid = group.start().unwrap().pub_key().to_vec();
        for share in [&[][..], &valid[1..], &vec![0; valid.len()], &[4; 65]] {
            assert!(group.start().unwrap().complete(share).is_err(), "{group:?} {share:?}");
        }
    }
}
