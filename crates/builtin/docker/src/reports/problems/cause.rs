//! The reasons why an engine cannot be used, and their remedies.

/// The socket of a Podman that runs as root.
pub(crate) const PODMAN_SOCKET: &str = "/run/podman/podman.sock";

/// The diagnosed reason why an engine cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EngineOutageCause {
    NoSocket,
    /// There is no socket at the path, but Podman has its directory on this host.
    OnlyPodman,
    /// The path is not a socket. Docker creates a directory for a mount whose source does not
    /// exist.
    NotASocket,
    NotListening,
    /// The socket has refused connections for longer than a restart takes.
    Stale,
    NotInGroup(u32),
    ModeDenied,
    DirectoryDenied,
    /// The owner and the mode of the socket allow access, and the kernel still denies it.
    PolicyDenied,
    PortClosed,
    Unreachable,
    /// The engine accepts connections and does not respond.
    Unresponsive,
    Interrupted,
    Forbidden,
    ServerError,
    NotAnEngine,
    NeedsTls,
    NoTls,
    CertificateFiles,
    CertificateDates,
    CertificateName,
    CertificateIssuer,
    ClientRejected,
    NoSshProgram,
    SshLogin,
    /// The login works, and `docker system dial-stdio` fails.
    SshCommand,
    /// The login works, and something other than HTTP comes back.
    SshOutput,
}

impl EngineOutageCause {
    /// Returns whether this cause also occurs briefly during a normal restart of the engine.
    pub(crate) fn is_part_of_restart(self) -> bool {
        matches!(
            self,
            Self::NoSocket
                | Self::OnlyPodman
                | Self::NotListening
                | Self::PortClosed
                | Self::Unreachable
                | Self::Unresponsive
                | Self::Interrupted
                | Self::ServerError
        )
    }

    #[expect(
        clippy::too_many_lines,
        reason = "a table with one text for each cause"
    )]
    pub(super) fn remedy(self) -> String {
        let text = match self {
            Self::NoSocket => {
                "There is no socket at this path. Start the engine, or correct docker_socket. If \
                 this server runs in a container, mount the socket into it. On a host without \
                 containers, set the variable DOCKER_SOCKET=off."
            }
            Self::OnlyPodman => {
                return format!(
                    "There is no socket at this path. To use Podman on this host, run `systemctl \
                     enable --now podman.socket`, and set docker_socket or the variable \
                     DOCKER_SOCKET to {PODMAN_SOCKET}. Otherwise start the engine."
                );
            }
            Self::NotASocket => {
                "The path is not a socket. Docker creates a directory if the source of a mount \
                 does not exist: correct the mount or docker_socket, and recreate the container."
            }
            Self::NotListening => "Nothing listens on the socket. Start the engine.",
            Self::Stale => {
                "Start the engine if it is stopped. If it is running, the socket that was mounted \
                 into this container is stale: restart this container. To prevent a stale socket, \
                 mount the socket's directory."
            }
            Self::NotInGroup(group) => {
                return format!(
                    "Run the server with the group of the socket: `group_add: [\"{group}\"]` in \
                     Compose, `--group-add {group}` with docker run, or \
                     `SupplementaryGroups={group}` with systemd. If you start it from a shell, join \
                     the group with `sudo usermod -aG {group} $USER`, and log in again."
                );
            }
            Self::ModeDenied => {
                "The mode of the socket denies its group access. Set the mode to 660 and run the \
                 server with that group, or run the server as the owner of the socket."
            }
            Self::DirectoryDenied => {
                "Give the server's user permission to enter the directories that lead to the socket."
            }
            Self::PolicyDenied => {
                "The server is already in the group of the socket, so check whether SELinux or \
                 AppArmor denies access, or use a socket proxy."
            }
            Self::PortClosed => {
                "Nothing listens on this port. Start the engine or its proxy, or correct the port."
            }
            Self::Unreachable => {
                "Check that the host name resolves, that the host is up, and that no firewall \
                 blocks the port."
            }
            Self::Unresponsive => {
                "The engine accepts connections but does not respond. Wait if it is starting; \
                 otherwise restart it, or the proxy in front of it."
            }
            Self::Interrupted => {
                "The connection was closed. If the engine is not restarting, check its log and \
                 that of any proxy in front of it."
            }
            Self::Forbidden => {
                "Configure the proxy or authorization plugin in front of the engine to allow GET \
                 requests for /events, /containers/json and /containers/ID/json, as \
                 deploy/compose/socket-proxy.yml does. docker-socket-proxy needs CONTAINERS=1 and \
                 EVENTS=1, with which it allows much more."
            }
            Self::ServerError => {
                "Check the engine's log. If a proxy is in front of it, check that the proxy can \
                 reach the engine."
            }
            Self::NotAnEngine => {
                "The response is not that of the Docker API. Check that docker_socket or \
                 DOCKER_HOST points to an engine, and that a proxy passes requests on unchanged."
            }
            Self::NeedsTls => "The engine requires TLS. Use https:// and set DOCKER_CERT_PATH.",
            Self::NoTls => {
                "The TLS handshake failed. Check that the engine offers TLS on this port, which \
                 is usually 2376."
            }
            Self::CertificateFiles => {
                "Put ca.pem, and cert.pem with key.pem if the engine requires them, into \
                 DOCKER_CERT_PATH in PEM form, and make them readable for the server's user."
            }
            Self::CertificateDates => {
                "Check the clock of this host. If it is right, renew the engine's certificate."
            }
            Self::CertificateName => {
                "Connect by a name or address that the engine's certificate contains, or issue a \
                 certificate for the name or address in use."
            }
            Self::CertificateIssuer => {
                "Put the authority that issued the engine's certificate into ca.pem in \
                 DOCKER_CERT_PATH."
            }
            Self::ClientRejected => {
                "The engine rejected the TLS connection. Put a valid client certificate that it \
                 trusts into cert.pem and key.pem in DOCKER_CERT_PATH."
            }
            Self::NoSshProgram => {
                "Install the OpenSSH client, so that ssh is in the server's PATH. The container \
                 image does not include it: use https:// or a socket proxy there."
            }
            Self::SshLogin => {
                "Check that the host is up, and that the user as which this server runs can log in \
                 to it without a prompt. That user needs a key without a passphrase, and the key \
                 of the host in known_hosts."
            }
            Self::SshCommand => {
                "Check that `docker version` works for the SSH user on that host. The docker \
                 command must be in that user's PATH, the engine must be running, and the user \
                 needs access to its socket."
            }
            Self::SshOutput => {
                "The response is not that of the Docker API. Check that the startup files of the \
                 SSH user's shell print nothing when it runs a command."
            }
        };
        text.to_owned()
    }
}
