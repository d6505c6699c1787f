//! The operator's process. It starts the log, opens the ports, waits for the Lease, and then reconciles the clusters.

use std::{process::ExitCode, sync::Arc, time::Duration};

use anyhow::Context as _;
use dynamo_process::{
    log::{self, Format},
    signals::Stop,
};
use kube::{Client, Config, client::ClientBuilder};
use tokio::sync::watch;
use tracing_subscriber::EnvFilter;

use crate::{
    authority::{Serving, signer},
    caches::Caches,
    context::{Clock, Context},
    controller,
    leader::Leadership,
    metrics::{self, CountWrites, Health},
    settings::{LogFormat, Settings},
};

/// Runs until the process is told to stop, or loses the Lease.
pub fn main_with(settings: Settings) -> ExitCode {
    if let Err(error) = start_log(&settings) {
        dynamo_output::errln!("dynamo-operator: {error:#}");
        return ExitCode::from(2);
    }
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let outcome = runtime.context("threads can't be started").and_then(|runtime| runtime.block_on(run(settings)));
    let code = match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::log_fatal(|| tracing::error!("{error:#}"));
            ExitCode::FAILURE
        }
    };
    dynamo_output::finish(code)
}

fn start_log(settings: &Settings) -> anyhow::Result<()> {
    let level = &settings.log_level;
    let filter = EnvFilter::try_new(level)
        .with_context(|| format!("--log-level {level:?} is none: try info, or info,dynamo_operator=debug"))?;
    let format = match settings.log_format {
        LogFormat::Text => Format::Text,
        LogFormat::Json => Format::Json,
    };
    log::init(format, filter, |panic, backtrace| tracing::error!(%backtrace, "{panic}"));
    if let Some(doubt) = log::filter_warning(level) {
        log::always(|| tracing::warn!("--log-level may hold back what you want to see: {doubt}"));
    }
    Ok(())
}

/// A client for the API server that sends each request only once. Before anything is tried again, it is decided
/// again.
///
/// # Errors
/// No API server is configured.
pub async fn client() -> anyhow::Result<Client> {
    let mut config =
        Config::infer().await.context("no API server is configured: run it in a pod, or set KUBECONFIG")?;
    config.default_retry = false;
    let builder = ClientBuilder::try_from(config).context("the API server's certificate or address can't be used")?;
    Ok(builder.with_layer(&CountWrites).build())
}

async fn run(settings: Settings) -> anyhow::Result<()> {
    // Two implementations of cryptography may be linked in. Choose this one.
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    let client = client().await?;
    let leadership = Leadership::new(client.clone(), &settings.namespace, &settings.lease_name, &settings.identity);

    let mut signals = Stop::listen().context("signal handlers can't be installed")?;
    let stop = signals.received();
    tokio::pin!(stop);
    let ports = serve_ports(client.clone(), settings.clone());
    tokio::pin!(ports);

    // A replica serves its ports while it waits for the Lease.
    tokio::select! {
        () = leadership.acquire() => {}
        failed = &mut ports => return failed,
        _ = &mut stop => return Ok(()),
    }

    let outcome = tokio::select! {
        () = work(client, settings, Clock::start()) => Err(anyhow::anyhow!("the work ended by itself")),
        lost = leadership.hold() => Err(anyhow::anyhow!("{lost}: this process ends, so that only one operator acts")),
        failed = &mut ports => failed,
        _ = &mut stop => Ok(()),
    };
    // All work has been dropped by now, so the next leader may begin at once.
    leadership.release().await;
    outcome
}

/// Serves what every replica offers, with or without the Lease: the signer, metrics and health. Returns if a port
/// can't be opened.
async fn serve_ports(client: Client, settings: Settings) -> anyhow::Result<()> {
    let handle = metrics::install()?;
    let serving = Serving::new(client.clone(), &settings.namespace, &settings.signer_host());
    let health = Health::default();
    let ready = async {
        loop {
            health.set_ready(serving.is_ready());
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    };
    let signer = signer::serve(settings.signer_listen, serving.clone(), client, std::future::pending());

    let (_stop, stopped) = watch::channel(false);
    tokio::select! {
        () = serving.clone().run() => Ok(()),
        () = ready => Ok(()),
        ended = signer => ended.with_context(|| format!("the signer's port {}", settings.signer_listen)),
        ended = metrics::serve(settings.http_listen, handle, health.clone(), stopped) => {
            ended.with_context(|| format!("the port of metrics and health {}", settings.http_listen))
        }
    }
}

/// Reconciles the clusters until it is dropped. Nothing of it goes on after that.
pub async fn work(client: Client, settings: Settings, clock: Clock) {
    let (caches, watches) = Caches::start(&client, &settings);
    let context = Arc::new(Context::new(client, caches, settings, clock));
    controller::run(context, watches).await;
}
