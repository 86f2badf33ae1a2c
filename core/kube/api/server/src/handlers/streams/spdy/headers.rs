//! Header blocks: names and values, compressed with SPDY's dictionary. All blocks of one direction form one
//! compressed stream, so none may be skipped.

use super::SpdyError;
use flate2::{Compress, Compression, Decompress, FlushCompress, FlushDecompress};
use std::sync::LazyLock;

/// The longest header block after decompression.
const MAX_BLOCK: usize = 64 * 1024;

/// The words at the beginning of SPDY/3's dictionary, each of which follows its length.
const WORDS: &str = "options head post put delete trace accept accept-charset accept-encoding \
    accept-language accept-ranges age allow authorization cache-control connection content-base \
    content-encoding content-language content-length content-location content-md5 content-range \
    content-type date etag expect expires from host if-match if-modified-since if-none-match if-range \
    if-unmodified-since last-modified location max-forwards pragma proxy-authenticate \
    proxy-authorization range referer retry-after server te trailer transfer-encoding upgrade \
    user-agent vary via warning www-authenticate method get status 200_OK version HTTP/1.1 url public \
    set-cookie keep-alive origin";

/// The rest of the dictionary.
const TEXT: &str = "100101201202205206300302303304305306307402405406407408409410411412413414415416417502504505\
    203 Non-Authoritative Information204 No Content301 Moved Permanently400 Bad Request401 \
    Unauthorized403 Forbidden404 Not Found500 Internal Server Error501 Not Implemented503 Service \
    UnavailableJan Feb Mar Apr May Jun Jul Aug Sept Oct Nov Dec 00:00:00 Mon, Tue, Wed, Thu, Fri, \
    Sat, Sun, GMTchunked,text/html,image/png,image/jpg,image/gif,application/xml,\
    application/xhtml+xml,text/plain,text/javascript,publicprivatemax-age=gzip,deflate,\
    sdchcharset=utf-8charset=iso-8859-1,utf-,*,enq=0.";

static DICTIONARY: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for word in WORDS.split_whitespace() {
        let word = word.replace('_', " ");
        put_text(&mut all, &word);
    }
    all.extend_from_slice(TEXT.as_bytes());
    all
});

/// Names and values.
pub(crate) type Headers = Vec<(String, String)>;

/// Decompresses the blocks of one direction.
#[derive(Debug)]
pub(super) struct Inflater(Decompress);

impl Inflater {
    pub(super) fn new() -> Self {
        Self(Decompress::new(true))
    }

    /// The headers of a block.
    pub(super) fn read(&mut self, block: &[u8]) -> Result<Headers, SpdyError> {
        headers(&self.inflate(block)?).ok_or(SpdyError::Headers)
    }

    fn inflate(&mut self, mut block: &[u8]) -> Result<Vec<u8>, SpdyError> {
        let mut plain = Vec::with_capacity(1024);
        loop {
            let (taken, given) = (self.0.total_in(), plain.len());
            match self.0.decompress_vec(block, &mut plain, FlushDecompress::Sync) {
                Ok(_) => {}
                Err(error) if error.needs_dictionary().is_some() => {
                    self.0.set_dictionary(&DICTIONARY).map_err(|_| SpdyError::Headers)?;
                }
                Err(_) => return Err(SpdyError::Headers),
            }
            let taken = usize::try_from(self.0.total_in() - taken).unwrap_or(usize::MAX);
            block = block.get(taken..).ok_or(SpdyError::Headers)?;
            // If there is room left in the buffer, the output is complete.
            if block.is_empty() && plain.len() < plain.capacity() {
                return Ok(plain);
            }
            if plain.len() > MAX_BLOCK || (taken == 0 && plain.len() == given && !block.is_empty())
            {
                return Err(SpdyError::Headers);
            }
            plain.reserve(1024);
        }
    }
}

/// Compresses the blocks of one direction.
#[derive(Debug)]
pub(super) struct Deflater(Compress);

impl Deflater {
    pub(super) fn new() -> Self {
        let mut compress = Compress::new(Compression::fast(), true);
        // This can only fail after something was compressed.
        let _ = compress.set_dictionary(&DICTIONARY);
        Self(compress)
    }

    /// Encodes headers as a block.
    pub(super) fn write(&mut self, headers: &Headers) -> Result<Vec<u8>, SpdyError> {
        let mut plain = length(headers.len()).to_vec();
        for (name, value) in headers {
            put_text(&mut plain, &name.to_ascii_lowercase());
            put_text(&mut plain, value);
        }
        let (mut rest, mut block) = (&plain[..], Vec::with_capacity(plain.len() + 64));
        loop {
            let taken = self.0.total_in();
            let done = self.0.compress_vec(rest, &mut block, FlushCompress::Sync);
            done.map_err(|_| SpdyError::Headers)?;
            let taken = usize::try_from(self.0.total_in() - taken).unwrap_or(usize::MAX);
            rest = rest.get(taken..).ok_or(SpdyError::Headers)?;
            if rest.is_empty() && block.len() < block.capacity() {
                return Ok(block);
            }
            block.reserve(1024);
        }
    }
}

fn length(length: usize) -> [u8; 4] {
    u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes()
}

fn put_text(to: &mut Vec<u8>, text: &str) {
    to.extend_from_slice(&length(text.len()));
    to.extend_from_slice(text.as_bytes());
}

fn headers(mut plain: &[u8]) -> Option<Headers> {
    let count = take_length(&mut plain)?;
    let mut headers = Headers::new();
    for _ in 0..count {
        headers.push((take_text(&mut plain)?, take_text(&mut plain)?));
    }
    Some(headers)
}

fn take_length(from: &mut &[u8]) -> Option<usize> {
    let (length, rest) = from.split_first_chunk::<4>()?;
    *from = rest;
    usize::try_from(u32::from_be_bytes(*length)).ok()
}

fn take_text(from: &mut &[u8]) -> Option<String> {
    let length = take_length(from)?;
    let (text, rest) = from.split_at_checked(length)?;
    *from = rest;
    Some(String::from_utf8_lossy(text).into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Both sides identify the dictionary by its Adler-32 checksum.
    #[test]
    fn the_dictionary_is_that_of_spdy_3() {
        assert_eq!(DICTIONARY.len(), 1423);
        let (mut low, mut high) = (1_u32, 0_u32);
        for byte in DICTIONARY.iter() {
            low = (low + u32::from(*byte)) % 65_521;
            high = (high + low) % 65_521;
        }
        assert_eq!((high << 16) | low, 0xe3c6_a7c2);
    }

    #[test]
    fn blocks_of_one_direction_are_one_stream() {
        let (mut deflater, mut inflater) = (Deflater::new(), Inflater::new());
        let long = (0..3000).map(|number| (format!("name-{number}"), "v".repeat(9))).collect();
        let few = vec![("streamtype".to_owned(), "error".to_owned())];
        for headers in [few.clone(), Headers::new(), long, few] {
            let block = deflater.write(&headers).unwrap();
            assert_eq!(inflater.read(&block).unwrap(), headers);
        }
    }

    #[test]
    fn a_block_that_grows_without_end_is_refused() {
        let (mut deflater, mut inflater) = (Deflater::new(), Inflater::new());
        let bomb = vec![("a".to_owned(), "0".repeat(1 << 20))];
        let block = deflater.write(&bomb).unwrap();
        assert!(block.len() < MAX_BLOCK, "small on the wire");
        assert!(inflater.read(&block).is_err());
        assert!(Inflater::new().read(b"no zlib at all").is_err());
    }
}
