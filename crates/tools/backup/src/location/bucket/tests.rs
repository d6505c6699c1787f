//! A server on loopback stands in for S3, because MinIO stores no key with `//`. The suite `teams` checks the
//! signatures with MinIO.

use std::{
    fs,
    io::{BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    thread,
};

use super::*;

const REGION: &str = "eu-north-1";

/// The bucket `lake` in [`REGION`], and the heads of the requests that were signed for that region.
struct Server {
    options: Options,
    heads: Arc<Mutex<Vec<String>>>,
    _keys: tempfile::NamedTempFile,
}

impl Server {
    /// `response` gets the first line of a request, and returns a status and a body.
    fn start(response: fn(&str) -> (u16, String)) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let keys = tempfile::NamedTempFile::new().unwrap();
        fs::write(&keys, "[default]\naws_access_key_id = dummy\naws_secret_access_key = dummy\n").unwrap();
        let options = Options {
            endpoint: Some(format!("http://{}", listener.local_addr().unwrap())),
            region: Some("us-east-1".to_owned()),
            credentials: Some(keys.path().to_owned()),
            ..Options::default()
        };
        let heads = Arc::new(Mutex::new(Vec::new()));
        let seen = heads.clone();
        thread::spawn(move || listener.incoming().for_each(|stream| serve(&stream.unwrap(), response, &seen)));
        Self { options, heads, _keys: keys }
    }
}

fn serve(mut stream: &TcpStream, response: fn(&str) -> (u16, String), heads: &Mutex<Vec<String>>) {
    let mut reader = BufReader::new(stream);
    let lines = Vec::from_iter(reader.by_ref().lines().map(Result::unwrap).take_while(|line| !line.is_empty()));
    let length = lines.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    reader.read_exact(&mut vec![0; length.unwrap_or(0)]).unwrap();
    let head = lines.join("\n");
    let (status, body) = if head.contains(&format!("/{REGION}/s3/")) {
        heads.lock().push(head);
        response(&lines[0])
    } else {
        (400, format!("<Error><Code>AuthorizationHeaderMalformed</Code><Region>{REGION}</Region></Error>"))
    };
    write!(stream, "HTTP/1.1 {status} -\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len()).unwrap();
}

fn page(escaped_keys: &[&str], end: &str) -> (u16, String) {
    let entry = |key| {
        format!(
            "<Contents><Key>{key}</Key><Size>2</Size><LastModified>2026-01-02T03:04:05.000Z</LastModified></Contents>"
        )
    };
    let entries = String::from_iter(escaped_keys.iter().map(entry));
    (200, format!("<ListBucketResult>{entries}<EncodingType>url</EncodingType>{end}</ListBucketResult>"))
}

#[tokio::test]
async fn a_bucket_in_another_region_is_asked_for_the_prefix_page_by_page_and_its_keys_are_literal() {
    let server = Server::start(|line| match line {
        _ if line.contains("continuation-token=t%2F1") => page(&["logs//%25b"], "<IsTruncated>false</IsTruncated>"),
        _ if line.contains("list-type") => page(
            &["logs//%25+a%2B%3F", "other"],
            "<IsTruncated>true</IsTruncated><NextContinuationToken>t/1</NextContinuationToken>",
        ),
        "GET /lake/logs//%25%20a%2B%3F HTTP/1.1" => (206, "ok".to_owned()),
        _ => (404, "<Error><Code>NoSuchKey</Code></Error>".to_owned()),
    });
    let bucket = S3Bucket::open("lake", "logs//%", &server.options).await.unwrap();
    let mut listing = bucket.list("logs//%");
    let first = listing.next().await.unwrap().unwrap();
    assert_eq!(first.name, "logs//% a+?");
    assert_eq!(server.heads.lock().len(), 2, "the check of the bucket, and only the first page");
    assert_eq!(listing.next().await.unwrap().unwrap().name, "logs//%b");
    assert_eq!(listing.next().await.unwrap(), None);
    assert!(server.heads.lock().iter().all(|head| head.contains("&prefix=logs%2F%2F%25")));

    assert_eq!(bucket.get_range(&first.name, 0..2).await.unwrap().unwrap(), "ok");
    assert_eq!(bucket.get_range("logs/gone", 0..2).await.unwrap(), None);
    let refused = bucket.get_range("logs/../secret", 0..2).await.unwrap_err();
    assert!(refused.to_string().contains("has a part . or .."), "{refused}");
}

#[tokio::test]
async fn an_upload_has_its_checksum_and_its_kms_key() {
    let server = Server::start(|_| page(&[], ""));
    let options = Options { kms_key: Some("alias/lake".to_owned()), ..server.options.clone() };
    S3Bucket::open("lake", "", &options).await.unwrap().put("50%//a", "x".into()).await.unwrap();
    let head = server.heads.lock().pop().unwrap();
    for part in ["PUT /lake/50%25//a ", "content-md5: ", "encryption: aws:kms", "kms-key-id: alias/lake"] {
        assert!(head.contains(part), "{part}: {head}");
    }
}

#[tokio::test]
async fn a_listing_that_breaks_off_is_not_taken_for_a_whole_one() {
    let server = Server::start(|_| page(&["a"], "<IsTruncated>true</IsTruncated>"));
    let bucket = S3Bucket::open("lake", "", &server.options).await.unwrap();
    let refused = bucket.list("").next().await.unwrap_err();
    assert!(refused.to_string().contains("where its next page begins"), "{refused}");
}
