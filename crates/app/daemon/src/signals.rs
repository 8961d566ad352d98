//! Signal handling, compatible with CoreDNS.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// The action that a signal requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SignalRequest {
    /// SIGTERM: shut down gracefully.
    Terminate,
    /// SIGINT: shut down gracefully.
    Interrupt,
    /// SIGQUIT: exit immediately.
    Quit,
    /// SIGHUP, SIGUSR1, SIGUSR2: load the configuration again. Holds the
    /// signal's name.
    Reload(&'static str),
}

/// The streams of all signals that the server handles.
pub(crate) struct SignalListener {
    terminate: Signal,
    interrupt: Signal,
    quit: Signal,
    hangup: Signal,
    user1: Signal,
    user2: Signal,
}

impl SignalListener {
    /// Installs the signal handlers.
    ///
    /// # Errors
    ///
    /// Fails if the runtime cannot register a handler.
    pub(crate) fn listen() -> io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            quit: signal(SignalKind::quit())?,
            hangup: signal(SignalKind::hangup())?,
            user1: signal(SignalKind::user_defined1())?,
            user2: signal(SignalKind::user_defined2())?,
        })
    }

    /// Waits for the next signal. Cancel safe.
    pub(crate) async fn next(&mut self) -> SignalRequest {
        tokio::select! {
            _ = self.terminate.recv() => SignalRequest::Terminate,
            _ = self.interrupt.recv() => SignalRequest::Interrupt,
            _ = self.quit.recv() => SignalRequest::Quit,
            _ = self.hangup.recv() => SignalRequest::Reload("SIGHUP"),
            _ = self.user1.recv() => SignalRequest::Reload("SIGUSR1"),
            _ = self.user2.recv() => SignalRequest::Reload("SIGUSR2"),
        }
    }

    /// Runs `work`, and returns its result with any reload request that arrived meanwhile.
    ///
    /// # Errors
    ///
    /// A stop request cancels `work` and is returned as the error.
    pub(crate) async fn during<T>(
        &mut self,
        work: impl Future<Output = T>,
    ) -> Result<(T, Option<SignalRequest>), SignalRequest> {
        let mut work = std::pin::pin!(work);
        let mut waiting = None;
        loop {
            tokio::select! {
                biased;
                done = &mut work => return Ok((done, waiting)),
                request = self.next() => match request {
                    SignalRequest::Reload(_) => waiting = Some(request),
                    SignalRequest::Terminate | SignalRequest::Interrupt | SignalRequest::Quit => {
                        return Err(request);
                    }
                },
            }
        }
    }

    /// Runs `work` until it finishes or a stop signal arrives, like [`Self::during`]. Returns the
    /// stop or reload request to handle next, if any.
    pub(crate) async fn until_stop(
        &mut self,
        work: impl Future<Output = ()>,
    ) -> Option<SignalRequest> {
        match self.during(work).await {
            Ok(((), waiting)) => waiting,
            Err(stop) => Some(stop),
        }
    }
}
