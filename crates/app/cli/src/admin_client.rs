//! The client for the admin endpoints of a running server. It is built in so that
//! container health checks work in images without a shell.

mod local;
mod socket;
mod socket_file;

use std::error::Error as _;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::Context as _;
use hyper::Request;
use hyper::header::{AUTHORIZATION, CONNECTION, CONTENT_LENGTH, CONTENT_TYPE, HOST};
use nix::sys::socket::{getsockopt, sockopt};
use portolan_admin::{RouteMethod, SOCKET_FILE_ROUTE, SOCKET_PREFIX};
use portolan_client::{ByteStream, HttpError, exchange, look_up_blocking};
use portolan_daemon::{ConfigOrigin, ServerOptions};

use self::local::{START_TIMEOUT, names_file, retry_while_starting, running_socket};
use crate::terminal::print_error;

/// The timeout for connecting, and for each read of a health check.
const IO_TIMEOUT: Duration = Duration::from_secs(2);

/// The admin address to use if the configuration specifies none.
const DEFAULT_ADDRESS: &str = ":8080";

/// The `Host` header of requests over a Unix socket.
const LOCAL_HOST: &str = "localhost";

/// The maximum size of a response, in bytes. The largest one is an exported zone.
const MAX_RESPONSE_SIZE: usize = 256 << 20;

/// The read timeout for requests that change nothing, which is longer than a query to upstreams can
/// take.
const COMMAND_READ_TIMEOUT: Duration = Duration::from_secs(10);

/// The read timeout for changes and downloads. The server confirms a change once it is on the disk,
/// and giving up earlier would not undo it.
const LONG_READ_TIMEOUT: Duration = Duration::from_mins(5);

/// The time after which a command with [`LONG_READ_TIMEOUT`] says that it is still waiting.
const WAIT_NOTICE_DELAY: Duration = Duration::from_secs(10);

/// The address at which commands reach the admin API of a running server.
#[derive(Debug)]
pub enum AdminApiAddress {
    /// A server on this host, by the name of its abstract Unix socket.
    Socket(String),
    /// A TCP endpoint.
    Port {
        /// The host and port.
        address: String,
        /// Advice on choosing the server's address, appended to the error message if the connection
        /// fails.
        hint: String,
    },
}

/// The error for a failed connection to a running server's admin endpoint.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct ServerUnreachableError(String);

/// The error for a request that the server does not allow from this user or host.
#[derive(Debug, thiserror::Error)]
#[error("the server at {server} refused the request: {detail}")]
pub struct RequestRefusedError {
    server: String,
    detail: String,
}

/// Returns whether a request has failed after the connection was made, so that its effect is unknown.
pub(crate) fn is_unanswered(error: &anyhow::Error) -> bool {
    // A failure to connect is a `ServerUnreachableError`.
    error.is::<HttpError>()
}

impl AdminApiAddress {
    /// Selects the server to contact: the one given by `at` or `PORTOLAN_AT`, otherwise the one
    /// running on this host, otherwise the health endpoint in the configuration.
    pub fn find(options: &ServerOptions, at: Option<&str>) -> anyhow::Result<Self> {
        Self::find_within(options, at, START_TIMEOUT)
    }

    /// Like [`Self::find`], but waits at most `limit` for a server that is starting.
    pub(crate) fn find_within(
        options: &ServerOptions,
        at: Option<&str>,
        limit: Duration,
    ) -> anyhow::Result<Self> {
        match named_address(at) {
            Some(address) => Ok(Self::parse(address, limit)),
            None => Self::local(options, limit),
        }
    }

    fn local(options: &ServerOptions, limit: Duration) -> anyhow::Result<Self> {
        let socket = running_socket(options, limit)?;
        Ok(socket.map_or_else(|| configured_endpoint(options), Self::Socket))
    }

    /// Parses a socket name or a TCP address, in which `:8080` means this host. Waits up to `limit` for
    /// the socket of a server that is starting.
    fn parse(address: String, limit: Duration) -> Self {
        if !address.starts_with(SOCKET_PREFIX) {
            let hint = String::new();
            return Self::Port { address, hint };
        }
        retry_while_starting(limit, || socket::exists(&address), |exists| !exists);
        Self::Socket(address)
    }

    /// Sends a GET request for `path` and returns the response body.
    pub fn get(&self, path: &str) -> anyhow::Result<String> {
        self.request(RouteMethod::Get, path)
    }

    /// Sends a request and returns the response body.
    pub fn request(&self, method: RouteMethod, path: &str) -> anyhow::Result<String> {
        self.request_with_body(method, path, "")
    }

    /// Sends a request with a body, and returns the response body.
    pub fn request_with_body(
        &self,
        method: RouteMethod,
        path: &str,
        body: &(impl AsRef<[u8]> + ?Sized),
    ) -> anyhow::Result<String> {
        let timeout = if method == RouteMethod::Get {
            COMMAND_READ_TIMEOUT
        } else {
            LONG_READ_TIMEOUT
        };
        self.exchange(method, path, body.as_ref(), timeout)
    }

    /// Like [`Self::get`], for a file that the server can take long to put together.
    pub(crate) fn download(&self, path: &str) -> anyhow::Result<String> {
        self.exchange(RouteMethod::Get, path, b"", LONG_READ_TIMEOUT)
    }

    /// Returns the error with which the server refuses this sender's POST to `path`, if it does.
    pub(crate) fn refusal(&self, path: &str) -> Option<anyhow::Error> {
        self.exchange(RouteMethod::Post, path, b"", COMMAND_READ_TIMEOUT)
            .err()
            .filter(|error| error.is::<RequestRefusedError>())
    }

    fn exchange(
        &self,
        method: RouteMethod,
        path: &str,
        body: &[u8],
        timeout: Duration,
    ) -> anyhow::Result<String> {
        match self {
            Self::Socket(name) => {
                let stream = match connect_as_owner(name, timeout)? {
                    Some(stream) => stream,
                    None => connect_to_socket(name)?,
                };
                send_over_socket(
                    stream,
                    name,
                    request(LOCAL_HOST, method, path, body)?,
                    timeout,
                )
            }
            Self::Port { address, hint } => {
                let (stream, socket) =
                    connect(address).map_err(|error| unreachable(&error, hint))?;
                let mut request = request(&socket.to_string(), method, path, body)?;
                if let Some(token) = variable("PORTOLAN_TOKEN") {
                    let value = format!("Bearer {}", token.trim()).parse().context(
                        "PORTOLAN_TOKEN is not a token: 'portolan token add NAME' makes one",
                    )?;
                    request.headers_mut().insert(AUTHORIZATION, value);
                }
                send_over_tcp(stream, socket, request, timeout)
            }
        }
    }

    /// Requests the `path` of a check, which needs no rights.
    fn check(&self, path: &str) -> anyhow::Result<String> {
        match self {
            Self::Socket(name) => {
                let request = request(LOCAL_HOST, RouteMethod::Get, path, b"")?;
                send_over_socket(connect_to_socket(name)?, name, request, IO_TIMEOUT)
            }
            Self::Port { .. } => self.exchange(RouteMethod::Get, path, b"", IO_TIMEOUT),
        }
    }
}

/// Asks the server at the abstract socket `name` for its socket file, and connects to that. Returns
/// `None` if the server has none that this process can see.
fn connect_as_owner(name: &str, timeout: Duration) -> anyhow::Result<Option<UnixStream>> {
    let stream = connect_to_socket(name)?;
    let server = getsockopt(&stream, sockopt::PeerCredentials)?;
    let request = request(LOCAL_HOST, RouteMethod::Get, SOCKET_FILE_ROUTE, b"")?;
    match send_over_socket(stream, name, request, timeout) {
        Ok(path) => Ok(socket_file::connect(Path::new(&path), server)),
        // The command's own request has not been sent, so it has no effect.
        Err(error) if is_unanswered(&error) => anyhow::bail!("{error:#}"),
        // The server has no socket file. Its response to the command says what to do.
        Err(_) => Ok(None),
    }
}

fn connect_to_socket(name: &str) -> Result<UnixStream, ServerUnreachableError> {
    socket::connect(name)
        .map_err(|error| ServerUnreachableError(format!("cannot connect to {name}: {error}")))
}

/// Returns `at`, or else the value of `PORTOLAN_AT`.
fn named_address(at: Option<&str>) -> Option<String> {
    at.map(str::to_owned).or_else(|| variable("PORTOLAN_AT"))
}

/// Returns the value of an environment variable, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

/// Requests the `path` of a check from `address`, or by default from the server that runs on this host.
pub(crate) fn check_health(
    options: &ServerOptions,
    address: Option<&str>,
    path: &str,
) -> anyhow::Result<()> {
    let check = |server: AdminApiAddress| server.check(path).map(drop);
    if let Some(address) = address {
        return check(AdminApiAddress::parse(address.to_owned(), START_TIMEOUT));
    }
    match running_socket(options, START_TIMEOUT) {
        Ok(Some(name)) if !is_about_another_server(options, &name) => {
            check(AdminApiAddress::Socket(name))
        }
        Ok(_) => check(configured_endpoint(options)),
        // Servers that share a DNS port still have different health endpoints.
        Err(several) => check(configured_endpoint(options)).map_err(|error| error.context(several)),
    }
}

/// Returns whether a health check may be meant for another server than the one at the socket `name`,
/// which could have stopped. That is so if a configuration file names a health endpoint, unless it
/// merely lies in the directory of that server, as the default one does in the image.
fn is_about_another_server(options: &ServerOptions, name: &str) -> bool {
    let has_endpoint = || match ConfigOrigin::find(options) {
        Ok(ConfigOrigin::BuiltIn) | Err(_) => false,
        Ok(origin) => health_endpoint(&origin, options.port).0.is_some(),
    };
    (names_file(options) || !socket::runs_here(name)) && has_endpoint()
}

/// Explains a failed connection. `hint` is empty if the user named the address.
fn unreachable(error: &anyhow::Error, hint: &str) -> ServerUnreachableError {
    ServerUnreachableError(if hint.is_empty() || socket::is_any() {
        format!("{error:#}{hint}")
    } else if socket::is_any_starting() {
        "The server is still starting. Try again later, or read its log.".to_owned()
    } else {
        "No server is running on this host. If it runs in a container, run the command there: \
         docker exec CONTAINER portolan ..."
            .to_owned()
    })
}

/// Returns the configuration's health endpoint.
fn configured_endpoint(options: &ServerOptions) -> AdminApiAddress {
    let remedy = if names_file(options) {
        "pass the server's address as HOST:PORT"
    } else {
        "add the `-conf FILE` that the server runs with, or pass its address as HOST:PORT"
    };
    let (address, source) = match ConfigOrigin::find(options) {
        Ok(origin) => health_endpoint(&origin, options.port),
        Err(_) => (None, "the default".to_owned()),
    };
    let address = address.unwrap_or_else(|| DEFAULT_ADDRESS.to_owned());
    let hint = format!("\n{address} is {source}: {remedy}");
    AdminApiAddress::Port { address, hint }
}

/// Returns the configuration's health endpoint, if any, and a phrase that says where the address in
/// use comes from.
fn health_endpoint(origin: &ConfigOrigin, port: Option<u16>) -> (Option<String>, String) {
    let Ok(loaded) = origin.load(port) else {
        let source = format!("the default, because {origin} cannot be used");
        return (None, source);
    };
    let health = loaded
        .config
        .blocks
        .iter()
        .find_map(|block| block.value.health.as_ref());
    match health {
        Some(health) => (
            Some(health.value.address.to_string()),
            format!("the address of `health` in {origin}"),
        ),
        None => (
            None,
            format!("the default, because {origin} has no `health`"),
        ),
    }
}

/// Connects to the first socket address of `address` that accepts a connection.
fn connect(address: &str) -> anyhow::Result<(TcpStream, SocketAddr)> {
    let mut last = None;
    for socket in targets(address)? {
        match TcpStream::connect_timeout(&socket, IO_TIMEOUT) {
            Ok(stream) => return Ok((stream, socket)),
            Err(error) => {
                let error = anyhow::Error::from(error);
                last = Some(error.context(format!("cannot connect to {socket}")));
            }
        }
    }
    Err(last.unwrap_or_else(|| anyhow::anyhow!("{address} has no address")))
}

/// Returns the socket addresses at which a server listening on `address` is reached from its own
/// host. A wildcard address needs no name lookup, which matters because the resolver may be this
/// very server.
fn targets(address: &str) -> anyhow::Result<Vec<SocketAddr>> {
    let (host, port) = address
        .rsplit_once(':')
        .with_context(|| format!("{address}: missing port number"))?;
    let port: u16 = port
        .parse()
        .with_context(|| format!("{address}: invalid port number"))?;
    let v4 = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    let v6 = SocketAddr::from((Ipv6Addr::LOCALHOST, port));
    Ok(match host {
        "" => vec![v4, v6],
        "0.0.0.0" => vec![v4],
        "[::]" => vec![v6],
        _ => {
            look_up_blocking(host.trim_matches(['[', ']']), port)
                .with_context(|| format!("cannot resolve {address}"))?
                .addresses
        }
    })
}

fn request(
    host: &str,
    method: RouteMethod,
    path: &str,
    body: &[u8],
) -> anyhow::Result<Request<Vec<u8>>> {
    let mut request = Request::builder()
        .method(method.as_str())
        .uri(path)
        .header(HOST, host)
        .header(CONNECTION, "close");
    if method != RouteMethod::Get {
        request = request.header(CONTENT_LENGTH, body.len());
    }
    if !body.is_empty() {
        request = request.header(CONTENT_TYPE, "application/json");
    }
    Ok(request.body(body.to_owned())?)
}

fn send_over_socket(
    stream: UnixStream,
    name: &str,
    request: Request<Vec<u8>>,
    timeout: Duration,
) -> anyhow::Result<String> {
    stream.set_nonblocking(true)?;
    send(
        || tokio::net::UnixStream::from_std(stream),
        name,
        request,
        timeout,
    )
}

fn send_over_tcp(
    stream: TcpStream,
    socket: SocketAddr,
    request: Request<Vec<u8>>,
    timeout: Duration,
) -> anyhow::Result<String> {
    stream.set_nonblocking(true)?;
    send(
        || tokio::net::TcpStream::from_std(stream),
        &socket.to_string(),
        request,
        timeout,
    )
}

/// Sends a request and returns the body of a 200 response. `server` names the peer in errors.
fn send<S: ByteStream + 'static>(
    stream: impl FnOnce() -> io::Result<S>,
    server: &str,
    request: Request<Vec<u8>>,
    timeout: Duration,
) -> anyhow::Result<String> {
    let path = request.uri().path().to_owned();
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    if timeout > WAIT_NOTICE_DELAY {
        let notice = wait_notice(server, &request, timeout);
        runtime.spawn(async move {
            tokio::time::sleep(WAIT_NOTICE_DELAY).await;
            print_error(&notice);
        });
    }
    let response = runtime
        .block_on(async { exchange(stream()?, request, MAX_RESPONSE_SIZE, timeout).await })
        .map_err(|error| {
            let context = match &error {
                HttpError::Http(error) if error.is_parse() => {
                    format!("unexpected response from {server}")
                }
                HttpError::Http(error) if error.source().is_some() => {
                    format!("the response from {server} is incomplete")
                }
                _ => format!("no answer from {server}"),
            };
            anyhow::Error::new(error).context(context)
        })?;
    anyhow::ensure!(
        response.body().len() < MAX_RESPONSE_SIZE,
        "the response from {server} is too long"
    );
    let status = response.status();
    let body = String::from_utf8_lossy(response.body());
    let is_about_records = ["/api/v1/records/", "/api/v1/zones/"]
        .iter()
        .any(|prefix| path.starts_with(prefix));
    match status.as_u16() {
        200 => Ok(body.into_owned()),
        // The body says what is wrong with the request.
        400 | 409 | 422 | 507 if !body.is_empty() => {
            anyhow::bail!("{}", error_detail(body.trim_end()))
        }
        401 | 403 | 421 | 429 if !body.is_empty() => Err(RequestRefusedError {
            server: server.to_owned(),
            detail: error_detail(body.trim_end()),
        }
        .into()),
        404 | 412 | 413 | 500 if is_about_records && !body.is_empty() => {
            anyhow::bail!("{}", error_detail(body.trim_end()))
        }
        503 if (path.starts_with("/api/") || path == "/serving") && !body.is_empty() => {
            anyhow::bail!("{}", error_detail(body.trim_end()))
        }
        404 if path.starts_with("/api/") => anyhow::bail!(
            "unexpected response from {server}: {status}. Give the address of the console, or \
             leave it out on the server's own host"
        ),
        _ => anyhow::bail!("unexpected response from {server}: {status}"),
    }
}

fn wait_notice(server: &str, request: &Request<Vec<u8>>, timeout: Duration) -> String {
    let minutes = timeout.as_secs() / 60;
    let notice = format!("Still waiting for {server}, for up to {minutes} minutes.");
    if request.method().is_safe() {
        notice
    } else {
        format!("{notice} If you interrupt the command, the change may still take effect.")
    }
}

/// Extracts the human-readable message from a JSON error body. Any other body is returned
/// unchanged.
fn error_detail(body: &str) -> String {
    let problem: Result<serde_json::Value, _> = serde_json::from_str(body);
    let detail = problem.ok().and_then(|problem| {
        let detail = problem.get("detail")?.as_str()?;
        // The detail starts with the name of the invalid parameter, if there is one.
        let parameter = problem.get("parameter").and_then(serde_json::Value::as_str);
        Some(match parameter {
            None => detail.to_owned(),
            Some("values" | "add" | "remove") => {
                let (_, reason) = detail.split_once(": ")?;
                format!("invalid value {reason}")
            }
            Some(
                "name" | "type" | "duration" | "zone" | "ids" | "source" | "password" | "servers"
                | "address",
            ) => {
                format!("invalid value for {detail}")
            }
            Some("groups") => format!(
                "invalid value for --{}",
                detail.replacen("groups", "group", 1)
            ),
            Some(name) => format!(
                "invalid value for --{}",
                detail.replacen(name, &name.replace('_', "-"), 1)
            ),
        })
    });
    detail.unwrap_or_else(|| body.to_owned())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn wildcard_addresses_are_reached_through_loopback() {
        for (address, expected) in [
            (":8080", &["127.0.0.1:8080", "[::1]:8080"][..]),
            ("0.0.0.0:8080", &["127.0.0.1:8080"]),
            ("[::]:8080", &["[::1]:8080"]),
            // This ends like the wildcard address but is a different one.
            ("10.0.0.0:8080", &["10.0.0.0:8080"]),
            ("192.0.2.1:8080", &["192.0.2.1:8080"]),
            ("[2001:db8::]:8080", &["[2001:db8::]:8080"]),
        ] {
            let expected: Vec<SocketAddr> = expected.iter().map(|a| a.parse().unwrap()).collect();
            assert_eq!(targets(address).unwrap(), expected, "{address}");
        }
    }

    #[test]
    fn a_request_that_times_out_is_unanswered() {
        let silent = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let server = AdminApiAddress::parse(silent.local_addr().unwrap().to_string(), IO_TIMEOUT);

        let error = server
            .exchange(RouteMethod::Post, "/", b"", Duration::from_millis(1))
            .unwrap_err();

        assert!(is_unanswered(&error), "{error:#}");
    }

    #[test]
    fn a_rejected_parameter_is_named_in_words() {
        let body = r#"{"parameter":"name","detail":"name: empty label"}"#;
        assert_eq!(error_detail(body), "invalid value for name: empty label");
        let body = r#"{"parameter":"to","detail":"to: unknown"}"#;
        assert_eq!(error_detail(body), "invalid value for --to: unknown");
        assert_eq!(error_detail(r#"{"detail":"not allowed"}"#), "not allowed");
    }

    #[test]
    fn an_address_without_a_port_number_is_refused() {
        for address in [":", ":http", "0.0.0.0:65536"] {
            assert!(targets(address).is_err(), "{address}");
        }
    }
}
