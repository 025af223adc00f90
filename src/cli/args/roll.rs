//! Arguments of all commands that restart members.

use clap::Args;

use sdtd_plan::RollOptions;
use sdtd_run::prepare::{Request, RequestedAction};

/// The option `--accept-unavailable`.
#[derive(Debug, Default, Args)]
pub struct AcceptOutageArg {
    /// Restart members even if some of their data have too few other replicas, and are unavailable meanwhile.
    #[arg(long)]
    pub accept_unavailable: bool,
}

impl AcceptOutageArg {
    /// Creates the request for an action.
    pub fn request(&self, action: RequestedAction) -> Request {
        Request {
            accepts_outage: self.accept_unavailable,
            ..action.into()
        }
    }
}

/// The option that gives up data of which no copy is left.
#[derive(Debug, Default, Args)]
pub struct AcceptLossArg {
    /// Give up the data of these topics, keyspaces or services of which the lost disk had the only
    /// copy. Without this, the command lists them and changes nothing.
    #[arg(long, value_name = "NAME,…", value_delimiter = ',')]
    accept_loss: Vec<String>,
}

impl AcceptLossArg {
    /// Adds the accepted losses to a request.
    pub fn add_to(&self, request: Request) -> Request {
        Request {
            accepted_losses: self.accept_loss.iter().cloned().collect(),
            ..request
        }
    }
}

/// The options for rolling restarts.
#[derive(Debug, Default, Args)]
pub struct RollArgs {
    #[command(flatten)]
    accept: AcceptOutageArg,
    /// Restart the next member as soon as enough replicas are in sync for writes, not only when all are.
    #[arg(long)]
    min_isr_only: bool,
    /// Members of a role that may be down at once, for all roles or one (may be repeated); 1 by default.
    #[arg(long, value_name = "[SERVICE.ROLE=]N", value_parser = parse_width)]
    max_unavailable: Vec<RollingWidth>,
}

/// How many members may be down concurrently: for the named role, or else for every role.
#[derive(Debug, Clone, PartialEq, Eq)]
struct RollingWidth(Option<String>, u16);

/// Parses `N` or `SERVICE.ROLE=N`, with N from 1.
fn parse_width(text: &str) -> Result<RollingWidth, String> {
    let (role, number) = match text.split_once('=') {
        Some((role, number)) => (Some(role.to_owned()), number),
        None => (None, text),
    };
    match number.parse() {
        Ok(0) => Err("the number must be at least 1, or no member could restart".to_owned()),
        Ok(number) => Ok(RollingWidth(role, number)),
        Err(_) => Err("write `N` or `service.role=N`".to_owned()),
    }
}

impl RollArgs {
    /// Creates the request for an action, with these options for restarts.
    pub fn request(&self, action: RequestedAction) -> Request {
        let mut roll_options = RollOptions {
            min_isr_only: self.min_isr_only,
            ..RollOptions::default()
        };
        for RollingWidth(role, number) in &self.max_unavailable {
            match role {
                Some(role) => _ = roll_options.widths.insert(role.clone(), *number),
                None => roll_options.width = Some(*number),
            }
        }
        Request {
            roll_options,
            ..self.accept.request(action)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn max_unavailable_parses_optional_role_and_rejects_zero() {
        assert_eq!(parse_width("2"), Ok(RollingWidth(None, 2)));
        assert_eq!(
            parse_width("db.node=3"),
            Ok(RollingWidth(Some("db.node".to_owned()), 3))
        );
        for wrong in ["0", "db.node=0", "-1", "many", "db.node="] {
            assert!(parse_width(wrong).is_err(), "{wrong}");
        }
    }
}
