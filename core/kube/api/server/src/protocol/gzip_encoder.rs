//! Writes gzip, and spends little on data that does not shrink.
//!
//! Secrets are mostly base64 of keys or archives. The fastest level of deflate takes its longest on those, and saves
//! nothing. So the beginning of each segment is compressed as a sample, and if it has not shrunk, the rest is stored.

use flate2::{Compress, Compression, Crc, FlushCompress};
use std::io;

/// Deflate, without a name or a time, from an unknown system.
const HEADER: [u8; 10] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 255];
/// Each segment has its own sample. All of it fits one stored block.
const SEGMENT_BYTES: usize = u16::MAX as usize;
const SAMPLE_BYTES: usize = 4096;

/// Compresses one response.
#[derive(Debug)]
pub(super) struct Encoder {
    deflate: Compress,
    checksum: Crc,
    out: Vec<u8>,
}

impl Encoder {
    /// It has the fastest level, as in Kubernetes.
    pub(super) fn new() -> Self {
        let deflate = Compress::new(Compression::fast(), false);
        Self { deflate, checksum: Crc::new(), out: HEADER.to_vec() }
    }

    /// The compressed form of the next piece. A client can read all of it without waiting for another.
    pub(super) fn piece(&mut self, plain: &[u8]) -> io::Result<Vec<u8>> {
        self.checksum.update(plain);
        for segment in plain.chunks(SEGMENT_BYTES) {
            let (sample, rest) = segment.split_at(segment.len().min(SAMPLE_BYTES));
            let before = self.out.len();
            self.compress(sample, FlushCompress::Sync)?;
            if rest.is_empty() {
                continue;
            }
            if self.out.len() - before < sample.len() * 7 / 8 {
                self.compress(rest, FlushCompress::Sync)?;
            } else {
                self.store(rest)?;
            }
        }
        Ok(std::mem::take(&mut self.out))
    }

    /// What ends the response.
    pub(super) fn finish(mut self) -> io::Result<Vec<u8>> {
        self.compress(&[], FlushCompress::Finish)?;
        self.out.extend(self.checksum.sum().to_le_bytes());
        self.out.extend(self.checksum.amount().to_le_bytes());
        Ok(self.out)
    }

    fn compress(&mut self, mut plain: &[u8], flush: FlushCompress) -> io::Result<()> {
        // Deflate has written everything once it leaves room.
        loop {
            self.out.reserve(plain.len() / 4 + 1024);
            let before = self.deflate.total_in();
            self.deflate.compress_vec(plain, &mut self.out, flush)?;
            let taken = usize::try_from(self.deflate.total_in() - before);
            plain = &plain[taken.map_err(io::Error::other)?..];
            if plain.is_empty() && self.out.len() < self.out.capacity() {
                return Ok(());
            }
        }
    }

    /// Appends a stored block (RFC 1951, 3.2.4), after a flush that has ended on a whole byte.
    fn store(&mut self, plain: &[u8]) -> io::Result<()> {
        let length = u16::try_from(plain.len()).map_err(io::Error::other)?;
        self.out.push(0);
        self.out.extend(length.to_le_bytes());
        self.out.extend((!length).to_le_bytes());
        self.out.extend_from_slice(plain);
        // The compressor has not seen this block, so it must not refer to anything before it.
        self.deflate.reset();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::Engine;
    use base64::engine::general_purpose::STANDARD;
    use std::io::Read;

    fn secret(bytes: usize) -> Vec<u8> {
        let hash = |at: usize| ring::digest::digest(&ring::digest::SHA256, &at.to_le_bytes());
        let random: Vec<u8> = (0..bytes / 32).flat_map(|at| hash(at).as_ref().to_vec()).collect();
        STANDARD.encode(random).into_bytes()
    }

    fn text(bytes: usize) -> Vec<u8> {
        (0..).flat_map(|at| format!(r#"{{"name":"pod-{at}"}},"#).into_bytes()).take(bytes).collect()
    }

    #[test]
    fn any_mixture_of_pieces_is_read_back() {
        let lengths = [0, 1, SAMPLE_BYTES, SAMPLE_BYTES + 1, 20_000, SEGMENT_BYTES, 100_000];
        for length in lengths {
            let mixed = [text(length), secret(length), text(5000)].concat();
            let pieces = [text(length), secret(length), text(length), mixed];
            let mut encoder = Encoder::new();
            let mut packed = Vec::new();
            for piece in &pieces {
                packed.extend(encoder.piece(piece).unwrap());
            }
            packed.extend(encoder.finish().unwrap());
            let mut plain = Vec::new();
            flate2::read::GzDecoder::new(&packed[..]).read_to_end(&mut plain).unwrap();
            assert!(plain == pieces.concat(), "{length}");
        }
    }

    #[test]
    fn random_text_is_stored_and_what_follows_it_is_compressed() {
        let mut encoder = Encoder::new();
        let secret = secret(30_000);
        assert!(encoder.piece(&secret).unwrap().ends_with(&secret[SAMPLE_BYTES..]));
        assert!(encoder.piece(&text(200_000)).unwrap().len() < 50_000);
    }
}
