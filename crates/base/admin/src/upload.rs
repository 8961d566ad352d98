//! Receives the file that a request contains.

use std::time::Duration;

use axum::body::{Body, BodyDataStream, Bytes, HttpBody as _};
use axum::http::HeaderMap;
use axum::http::header::CONTENT_TYPE;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use multer::{Constraints, Multipart, SizeLimit};
use portolan_memory::{MemoryBudget, NotEnoughMemory};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// The reason why a file was not received.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UploadError {
    /// The file exceeds the handler's limit.
    TooLarge,
    /// The file does not fit into the memory limit.
    Memory(NotEnoughMemory),
    /// The body is malformed, has ended early or has taken too long.
    Incomplete,
}

/// The permit to receive and handle a file, so that only one is in memory.
pub(crate) static TURN: Semaphore = Semaphore::const_new(1);

const UPLOAD_TIMEOUT: Duration = Duration::from_secs(120);

/// The time for which the rest of a body is read and discarded.
const DRAIN_TIMEOUT: Duration = Duration::from_mins(1);

/// The number of bytes that a form may have in addition to its file.
const FORM_OVERHEAD: usize = 16 << 10;

/// Returns the first file of a form (RFC 7578), or any other body as it is.
pub(crate) async fn read(
    fields: &HeaderMap,
    body: Body,
    limit: usize,
) -> Result<Vec<u8>, UploadError> {
    let boundary = fields
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .and_then(|media_type| multer::parse_boundary(media_type).ok());
    let is_too_large = body.size_hint().lower() > (limit + FORM_OVERHEAD) as u64;
    let mut chunks = body.into_data_stream();
    let file = timeout(UPLOAD_TIMEOUT, async {
        match &boundary {
            _ if is_too_large => Err(UploadError::TooLarge),
            Some(boundary) => first_file(&mut chunks, boundary, limit).await,
            None => collect((&mut chunks).map_err(|_| UploadError::Incomplete), limit).await,
        }
    })
    .await
    .unwrap_or(Err(UploadError::Incomplete));
    if boundary.is_some() || matches!(file, Err(UploadError::Memory(_))) {
        // A client shows the response only if it could send the whole request.
        let drained = async { while let Some(Ok(_)) = chunks.next().await {} };
        let _ = timeout(DRAIN_TIMEOUT, drained).await;
    }
    file
}

async fn first_file(
    chunks: &mut BodyDataStream,
    boundary: &str,
    limit: usize,
) -> Result<Vec<u8>, UploadError> {
    let cause = |error| match error {
        multer::Error::StreamSizeExceeded { .. } => UploadError::TooLarge,
        _ => UploadError::Incomplete,
    };
    let size = SizeLimit::new().whole_stream((limit + FORM_OVERHEAD) as u64);
    let mut form =
        Multipart::with_constraints(chunks, boundary, Constraints::new().size_limit(size));
    while let Some(field) = form.next_field().await.map_err(cause)? {
        if field.file_name().is_some() {
            return collect(field.map_err(cause), limit).await;
        }
    }
    Ok(Vec::new())
}

async fn collect(
    mut chunks: impl Stream<Item = Result<Bytes, UploadError>> + Unpin,
    limit: usize,
) -> Result<Vec<u8>, UploadError> {
    let mut file = Vec::new();
    let mut budget = MemoryBudget::default();
    while let Some(chunk) = chunks.next().await.transpose()? {
        if file.len() + chunk.len() > limit {
            return Err(UploadError::TooLarge);
        }
        budget.spend(chunk.len()).map_err(UploadError::Memory)?;
        file.extend_from_slice(&chunk);
    }
    Ok(file)
}
