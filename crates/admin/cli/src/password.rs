//! Passwords of operators' commands, and `troika hash-password`, which creates a `password_hash` for
//! the configuration.

use std::io::{self, IsTerminal, stderr, stdin};
use std::thread;

use console::Term;
use rustix::termios::{OptionalActions, tcgetattr, tcsetattr};
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;
use terminal::say::say;

/// Asks for a new secret, or reads a line from standard input. `what` names it.
pub fn read_secret(what: &str) -> Result<String, String> {
    let secret = if can_ask() { ask(what)? } else { read_line()? };
    match secret.is_empty() {
        true => Err(format!("the {what} is empty: logins with it are refused")),
        false => Ok(secret),
    }
}

/// Asks for the password of an existing user, or reads a line from standard input.
pub fn read_password() -> Result<String, String> {
    if !can_ask() {
        return read_line();
    }
    restore_on_signals().map_err(unusable)?;
    ask_for("Password: ")
}

fn can_ask() -> bool {
    stdin().is_terminal() && stderr().is_terminal()
}

/// Prints the hash of a password.
pub fn hash_password() -> Result<(), String> {
    config::private_file::restrict_output();
    let password = read_secret("password")?;
    let hash = config::password::hash(password.as_bytes()).map_err(|e| e.to_string())?;
    say!("{hash}");
    Ok(())
}

/// Asks twice, since the input is not shown.
fn ask(what: &str) -> Result<String, String> {
    restore_on_signals().map_err(unusable)?;
    let secret = ask_for(&format!("New {what}: "))?;
    if !secret.is_empty() && ask_for("The same again: ")? != secret {
        return Err("the two entries do not match".into());
    }
    Ok(secret)
}

/// Restores the terminal's echo when Ctrl-C or another signal ends the process.
fn restore_on_signals() -> io::Result<()> {
    let terminal = tcgetattr(stdin())?;
    let mut signals = Signals::new([SIGHUP, SIGINT, SIGQUIT, SIGTERM])?;
    thread::spawn(move || {
        if let Some(signal) = signals.forever().next() {
            // Without a terminal there is nothing to restore.
            let _ = tcsetattr(stdin(), OptionalActions::Now, &terminal);
            let _ = emulate_default_handler(signal);
        }
    });
    Ok(())
}

fn ask_for(prompt: &str) -> Result<String, String> {
    let terminal = Term::stderr();
    terminal
        .write_str(prompt)
        .and_then(|()| terminal.read_secure_line())
        .map_err(unusable)
}

fn unusable(error: io::Error) -> String {
    format!("cannot use the terminal: {error}")
}

/// Reads a line from standard input.
pub fn read_line() -> Result<String, String> {
    let mut line = String::new();
    stdin()
        .read_line(&mut line)
        .map_err(|error| format!("cannot read standard input: {error}"))?;
    // PowerShell writes a byte order mark into pipes.
    Ok(line
        .trim_start_matches('\u{feff}')
        .trim_end_matches(['\r', '\n'])
        .to_owned())
}
