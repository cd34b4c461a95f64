//! `troika completion`: prints what a shell needs to complete commands and options.

use clap::Args;
use clap_complete::{Shell, generate};
use terminal::say::print;

/// Print a shell completion script
///
/// bash: troika completion bash > ~/.local/share/bash-completion/completions/troika
/// zsh:  troika completion zsh > "${fpath[1]}/_troika"
/// fish: troika completion fish > ~/.config/fish/completions/troika.fish
#[derive(Args)]
#[command(verbatim_doc_comment)]
pub struct CompletionOptions {
    shell: Shell,
}

pub fn completion(options: &CompletionOptions, mut command: clap::Command) {
    let mut script = Vec::new();
    generate(options.shell, &mut command, "troika", &mut script);
    print(format_args!("{}", String::from_utf8_lossy(&script)));
}
