//! Connections between parts of clusters with all kinds of certificates, over loopback.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use quorate_certificates::{Authority, Identity, LEAF_VALID, Part};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use super::*;

fn identity(cluster: &str, part: Part) -> Identity {
    Identity { namespace: "shop".to_owned(), cluster: cluster.to_owned(), part }
}

/// The files of a holder whose certificate was issued by `authority`, and who trusts the authorities in `trusted`.
fn files(authority: &Authority, identity: &Identity, valid: Duration, trusted: &[&Authority], mode: &str) -> Contents {
    let pair = authority.issue(identity, &["localhost".to_owned()], valid).unwrap();
    let trusted: String = trusted.iter().map(|authority| authority.certificate()).collect();
    [pair.certificate, pair.key, trusted, mode.to_owned()].map(|text| Some(text.into_bytes())).into()
}

#[expect(clippy::unnecessary_wraps, reason = "the type that connections need")]
fn source(contents: &Contents) -> TlsSource {
    // The last value stays readable without its sender.
    Some(watch::channel(Arc::new(Tls::for_peers(contents).unwrap())).1)
}

/// Opens a connection, and returns both results. Each side sends a byte, because with TLS 1.3 a client learns only with
/// the first data that its certificate was refused.
async fn open(client: &TlsSource, server: &TlsSource) -> (Result<Connection, String>, Result<Connection, Refused>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let dialing = async {
        let stream = TcpStream::connect(address).await.unwrap();
        let mut connection = connect(stream, client).await.map_err(|error| error.to_string())?;
        connection.stream.write_all(b"Q").await.map_err(|error| error.to_string())?;
        connection.stream.flush().await.map_err(|error| error.to_string())?;
        connection.stream.read_u8().await.map_err(|error| error.to_string())?;
        Ok(connection)
    };
    let accepting = async {
        let mut connection = accept(listener.accept().await.unwrap().0, server).await?;
        connection.stream.write_all(b"Q").await?;
        connection.stream.flush().await?;
        connection.stream.read_u8().await?;
        Ok(connection)
    };
    tokio::join!(dialing, accepting)
}

#[tokio::test]
async fn only_nodes_of_the_same_cluster_with_a_valid_certificate_connect() {
    let [ours, theirs] = [(); 2].map(|()| Authority::new("edge").unwrap());
    let node = identity("edge", Part::Node);
    let server = source(&files(&ours, &node, LEAF_VALID, &[&ours], "require"));
    let both = [&ours, &theirs];
    let (client, accepted) = open(&source(&files(&ours, &node, LEAF_VALID, &both, "require")), &server).await;
    assert_eq!((client.is_ok(), accepted.unwrap().other), (true, Some(node.clone())));

    let expired = files(&ours, &node, Duration::ZERO, &both, "require");
    // It is valid for the rest of the current second.
    while open(&source(&expired), &server).await.0.is_ok() {}
    for (what, files) in [
        ("the certificate of another authority", files(&theirs, &node, LEAF_VALID, &both, "require")),
        (
            "another cluster of the same authority",
            files(&ours, &identity("other", Part::Node), LEAF_VALID, &both, "require"),
        ),
        ("an expired certificate", expired),
    ] {
        for (client, server) in [(&source(&files), &server), (&server, &source(&files))] {
            let (client, accepted) = open(client, server).await;
            assert!(client.is_err(), "{what}");
            assert!(matches!(accepted, Err(Refused::Certificate(_) | Refused::Broken(_))), "{what}");
        }
    }
    let (client, accepted) = open(&None, &server).await;
    assert!(client.is_err() && matches!(accepted, Err(Refused::Plain)));
}

#[tokio::test]
async fn client_with_a_certificate_for_another_cluster_of_the_same_authority_is_refused() {
    let authority = Authority::new("edge").unwrap();
    let files = files(&authority, &identity("edge", Part::Node), LEAF_VALID, &[&authority], "require");
    let tls = Tls::for_clients(&files).unwrap();
    for (cluster, is_accepted) in [("edge", true), ("other", false)] {
        let client = identity(cluster, Part::Operator);
        let pair = authority.issue(&client, &[], LEAF_VALID).unwrap();
        let config = client_config(authority.certificate(), Some((pair.certificate, pair.key))).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let stream = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        let name = rustls::pki_types::ServerName::try_from("localhost").unwrap();
        let connecting = tokio_rustls::TlsConnector::from(config).connect(name, stream);
        let (_, accepted) = tokio::join!(connecting, async { tls.accept(listener.accept().await.unwrap().0).await });
        let named = accepted.ok().and_then(|(_, other)| other?.identity);
        assert_eq!(named, is_accepted.then_some(client));
    }
}

#[test]
fn port_whose_certificate_names_no_cluster_accepts_no_certificates_of_clusters() {
    let authority = Authority::new("company").unwrap();
    let [own, ca] = [authority.pair(), authority.pair()];
    let files = [own.certificate, own.key, ca.certificate].map(|file| Some(file.into_bytes()));
    let tls = Tls::for_clients(&[&files[..], &[None]].concat()).unwrap();
    let client = authority.issue(&identity("edge", Part::Client("x".to_owned())), &[], LEAF_VALID).unwrap();
    let certificate = |pem: &str| [CertificateDer::from_pem_slice(pem.as_bytes()).unwrap()];
    assert!(tls.check(Some(&certificate(&client.certificate))).is_err());
    assert!(tls.check(Some(&certificate(authority.certificate()))).unwrap().is_none(), "it claims nothing");
    assert!(tls.check(None).unwrap().is_none());
}

#[test]
fn certificates_that_nodes_cannot_use_are_refused_with_the_name_of_the_file() {
    let authority = Authority::new("edge").unwrap();
    let good = files(&authority, &identity("edge", Part::Node), LEAF_VALID, &[&authority], "require");
    let other = files(&authority, &identity("edge", Part::Node), LEAF_VALID, &[&authority], "require");
    let client = files(&authority, &identity("edge", Part::Client("x".to_owned())), LEAF_VALID, &[&authority], "send");
    let with = |index: usize, content: Option<&[u8]>| {
        let mut files = good.clone();
        files[index] = content.map(<[u8]>::to_vec);
        files
    };
    for (files, expected) in [
        (with(0, None), "tls.crt is missing"),
        (with(0, Some(b"")), "tls.crt contains no certificate"),
        (with(0, Some(b"-----BEGIN PRIVATE KEY----- secret")), "tls.crt is not valid PEM"),
        (with(1, None), "tls.key is missing"),
        (with(1, Some(b"secret")), "tls.key contains no private key"),
        (with(1, other[1].as_deref()), "tls.crt and tls.key cannot be used"),
        (with(2, None), "ca.crt is missing"),
        (with(2, Some(b"")), "ca.crt is missing or empty"),
        (with(3, Some(b"maybe")), "mode must be accept, send or require"),
        (client, "tls.crt must contain a URI like quorate://NAMESPACE/CLUSTER/node"),
    ] {
        let error = Tls::for_peers(&files).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
        assert!(!error.contains("115, 101, 99"), "nor as bytes: {error}");
    }
}

#[test]
fn empty_ca_file_for_clients_is_like_none() {
    let authority = Authority::new("edge").unwrap();
    let mut files = files(&authority, &identity("edge", Part::Node), LEAF_VALID, &[&authority], "require");
    for (content, is_valid) in [("", true), ("\u{feff}\r\n", true), ("not a certificate", false)] {
        files[2] = Some(content.into());
        assert_eq!(Tls::for_clients(&files).is_ok(), is_valid, "{content:?}");
    }
}

#[test]
fn certificates_are_read_however_they_were_saved() {
    let [other, authority] = [(); 2].map(|()| Authority::new("edge").unwrap());
    let clean = files(&authority, &identity("edge", Part::Node), LEAF_VALID, &[&authority, &other], "Send # step 2\n");
    let forms = clean.iter().flatten().map(|file| quorate_api::text::saved_forms(str::from_utf8(file).unwrap()));
    let forms: Vec<_> = forms.collect();
    for (index, (form, _)) in forms[0].iter().enumerate() {
        let tls = Tls::for_peers(&forms.iter().map(|file| Some(file[index].1.clone())).collect()).unwrap();
        assert_eq!((tls.mode, tls.refusal), (Mode::Send, None), "{form}");
    }
}

/// The files of a node of cluster `edge`, with a certificate that `change` makes unusual.
fn changed_files(authority: &Authority, change: impl FnOnce(&mut rcgen::CertificateParams)) -> Contents {
    let own = authority.pair();
    let issuer =
        rcgen::Issuer::from_ca_cert_pem(&own.certificate, rcgen::KeyPair::from_pem(&own.key).unwrap()).unwrap();
    let mut params = rcgen::CertificateParams::new([quorate_certificates::NODE_HOST.to_owned()]).unwrap();
    params.subject_alt_names.push(rcgen::SanType::URI(identity("edge", Part::Node).to_string().try_into().unwrap()));
    change(&mut params);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = params.signed_by(&key, &issuer).unwrap().pem();
    [certificate, key.serialize_pem(), own.certificate, "require".to_owned()].map(|text| Some(text.into_bytes())).into()
}

#[test]
fn certificate_that_others_would_refuse_does_not_replace_a_good_one() {
    use rcgen::ExtendedKeyUsagePurpose::{ClientAuth, ServerAuth};
    let [ours, theirs] = [(); 2].map(|()| Authority::new("edge").unwrap());
    let node = identity("edge", Part::Node);
    let good = files(&ours, &node, LEAF_VALID, &[&ours], "require");
    let year = |year| rcgen::date_time_ymd(year, 1, 1);
    for (new, expected, is_for_all) in [
        (
            changed_files(&ours, |it| it.extended_key_usages = vec![ServerAuth]),
            "lacks the extended key usage clientAuth",
            false,
        ),
        (
            changed_files(&ours, |it| it.extended_key_usages = vec![ClientAuth]),
            "lacks the extended key usage serverAuth",
            true,
        ),
        (changed_files(&ours, |it| it.not_after = year(2001)), "has expired", true),
        (changed_files(&ours, |it| it.not_before = year(3000)), "is not valid yet", true),
        (changed_files(&ours, |it| drop(it.subject_alt_names.remove(0))), "not valid for name", false),
        (files(&theirs, &node, LEAF_VALID, &[&ours], "require"), "is not issued by an authority in ca.crt", false),
        (files(&ours, &identity("other", Part::Node), LEAF_VALID, &[&ours], "require"), "but this node is", false),
    ] {
        let replace = |parse: fn(&Contents) -> Result<Tls, InvalidCredentials>| {
            parse(&new).unwrap().may_replace(&parse(&good).unwrap())
        };
        let error = replace(Tls::for_peers).unwrap_err().to_string();
        assert!(error.starts_with("tls.crt ") && error.contains(expected), "{error}");
        assert_eq!(replace(Tls::for_clients).err().map(|error| error.to_string()), is_for_all.then_some(error));
    }
    let nameless = Tls::for_clients(&changed_files(&ours, |it| it.subject_alt_names.clear())).unwrap();
    assert!(
        nameless.may_replace(&Tls::for_clients(&good).unwrap()).unwrap_err().to_string().contains("no subjectAltName")
    );
    assert_eq!(nameless.may_replace(&nameless), Ok(()));
    let renewed = Tls::for_peers(&changed_files(&ours, |_| {})).unwrap();
    assert_eq!(renewed.may_replace(&Tls::for_peers(&good).unwrap()), Ok(()));
}

#[tokio::test]
async fn refused_files_are_tried_again_without_a_change() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("file"), "old").unwrap();
    let attempts = std::sync::atomic::AtomicU32::new(0);
    let parse = move |contents: &Contents, _: Option<&Contents>| {
        let attempt = attempts.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        if attempt == 1 { Err("not valid yet".into()) } else { Ok(contents.clone()) }
    };
    let mut source = watch(folder.path().to_owned(), vec!["file".to_owned()], parse).unwrap();
    fs::write(folder.path().join("file"), "new").unwrap();
    source.wait_for(|contents| **contents == [Some(b"new".to_vec())]).await.unwrap();
}

#[tokio::test]
async fn each_mode_connects_to_its_neighbours() {
    let authority = Authority::new("edge").unwrap();
    let node = identity("edge", Part::Node);
    let mode = |mode| source(&files(&authority, &node, LEAF_VALID, &[&authority], mode));
    let modes = [None, mode("accept"), mode("send"), mode("require")];
    for pair in modes.windows(2) {
        for (client, server) in [(&pair[0], &pair[1]), (&pair[1], &pair[0])] {
            let (client, accepted) = open(client, server).await;
            // A node without certificates cannot answer TLS, but its neighbour does not send it yet.
            assert!(client.is_ok() && accepted.is_ok());
        }
    }
    assert!(open(&modes[1], &modes[3]).await.0.is_err(), "two steps at once");
}

fn write(folder: &Path, contents: &Contents) {
    for (name, content) in TLS_FILES.iter().zip(contents) {
        fs::write(folder.join(name), content.as_ref().unwrap()).unwrap();
    }
}

#[tokio::test]
async fn connection_survives_a_new_certificate_and_ends_when_its_authority_is_removed() {
    let [old, new] = [(); 2].map(|()| Authority::new("edge").unwrap());
    let node = identity("edge", Part::Node);
    let folder = tempfile::tempdir().unwrap();
    write(folder.path(), &files(&old, &node, LEAF_VALID, &[&old], "require"));
    let names: Vec<String> = TLS_FILES.map(str::to_owned).into();
    let mut source = watch(folder.path().to_owned(), names, |contents, _| Tls::for_peers(contents)).unwrap();
    let tls = Some(source.clone());
    let mut connection = open(&tls, &tls).await.1.unwrap();
    write(folder.path(), &files(&new, &node, LEAF_VALID, &[&old, &new], "require"));
    source.changed().await.unwrap();
    assert!(tokio::time::timeout(Duration::ZERO, connection.trust.ended()).await.is_err(), "both are trusted");
    // Invalid files change nothing.
    fs::write(folder.path().join("tls.crt"), "").unwrap();
    write(folder.path(), &files(&new, &node, LEAF_VALID, &[&new], "require"));
    connection.trust.ended().await;
    assert!(open(&tls, &tls).await.1.is_ok());
}

#[test]
fn pipe_in_place_of_a_file_is_refused_and_not_waited_for() {
    let folder = tempfile::tempdir().unwrap();
    let created = std::process::Command::new("mkfifo").arg(folder.path().join("tokens")).status().unwrap();
    assert!(created.success());
    let error = watch(folder.path().to_owned(), vec!["tokens".to_owned()], |_, _| Ok(())).unwrap_err().to_string();
    assert!(error.contains("it is not a file"), "{error}");
}
