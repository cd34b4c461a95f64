//! `troika backup` and `troika restore`.

mod copy;

use std::path::PathBuf;

use clap::Args;
use cli::ServerOptions;
use cli::failure::CommandFailure;
use indicatif::{ProgressBar, ProgressStyle};
use terminal::say::{complain, say};

use copy::{BackupError, PresentData, WithoutLeader};

/// Copy the data of the running server to another directory
///
/// The copy is complete: it has everything that was confirmed when the command began. Clients continue
/// meanwhile. Configuration and certificates are not copied. In a cluster, any member makes one; the copy
/// starts as a single node.
#[derive(Args)]
pub struct BackupOptions {
    /// The directory for the copy: new or empty
    #[arg(value_name = "DIR")]
    target: PathBuf,
    /// The server's data directory [default: from the configuration, or troika-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The server's configuration file [default: troika.toml here, else the installed one]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// In a cluster without a leader: copy what this member has applied, which may lack confirmed messages
    #[arg(long)]
    force: bool,
}

/// Restore a backup while the server is stopped
///
/// The backup is verified first, and is left unchanged.
#[derive(Args)]
pub struct RestoreOptions {
    /// The directory with the backup
    #[arg(value_name = "DIR")]
    backup: PathBuf,
    /// Where to put it [default: the data directory of the configuration, or troika-data]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The server's configuration file [default: troika.toml here, else the installed one]
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Move existing data to the subdirectory `replaced`
    #[arg(long)]
    replace: bool,
}

pub fn back_up(options: BackupOptions) -> Result<(), CommandFailure> {
    let BackupOptions {
        target,
        data_dir,
        config,
        force,
    } = options;
    let server = ServerOptions::local(data_dir, config);
    let data_dir = server.data_dir()?;
    let without_leader = match force {
        true => WithoutLeader::Continue,
        false => WithoutLeader::Refuse,
    };
    let copied =
        with_progress(|progress| copy::back_up(&data_dir, &target, without_leader, progress));
    let (bytes, incomplete) = copied.map_err(|error| match error {
        BackupError::Control(error) => server.failure(error),
        _ => error.into(),
    })?;
    let target = target.display();
    say!("copied and verified {bytes} bytes; `troika restore {target}` restores them");
    if let Some(why) = incomplete {
        complain(format_args!(
            "warning: {why}, so the backup may lack confirmed messages"
        ));
    }
    Ok(())
}

pub fn restore(options: RestoreOptions) -> Result<(), CommandFailure> {
    let RestoreOptions {
        backup,
        data_dir,
        config,
        replace,
    } = options;
    let data_dir = ServerOptions::local(data_dir, config).data_dir()?;
    let present = match replace {
        true => PresentData::Replace,
        false => PresentData::Refuse,
    };
    let restore =
        |progress: &mut dyn FnMut(u64)| copy::restore(&backup, &data_dir, present, progress);
    let (bytes, ()) = with_progress(restore)?;
    let data_dir = data_dir.display();
    say!("verified and restored {bytes} bytes in {data_dir}; start the server now");
    Ok(())
}

/// Shows the copied bytes on a terminal, and returns their number and the result.
fn with_progress<T>(
    copy: impl FnOnce(&mut dyn FnMut(u64)) -> Result<T, BackupError>,
) -> Result<(u64, T), BackupError> {
    let bar = ProgressBar::no_length();
    let style = ProgressStyle::with_template("{bytes} {bytes_per_sec}");
    bar.set_style(style.expect("a template of our own"));
    let copied = copy(&mut |bytes| bar.inc(bytes));
    bar.finish_and_clear();
    Ok((bar.position(), copied?))
}

impl From<BackupError> for CommandFailure {
    fn from(error: BackupError) -> CommandFailure {
        match error {
            BackupError::Control(error) => error.into(),
            _ => error.to_string().into(),
        }
    }
}
