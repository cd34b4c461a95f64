//! The options of a JMS consumer, in the table of arguments that the report of every consumer has.

use amqp::{Table, TableRef};

const PRIORITY: &str = "x-priority";
const NO_LOCAL: &str = "no-local";
const RETROACTIVE: &str = "retroactive";

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct JmsConsumerOptions {
    pub priority: i64,
    pub no_local: bool,
    pub is_retroactive: bool,
}

impl JmsConsumerOptions {
    /// An encoded table, without the options that have their defaults.
    pub fn to_arguments(self) -> Box<[u8]> {
        let mut table = Table::default();
        if self.priority != 0 {
            table = table.with(PRIORITY, self.priority);
        }
        if self.no_local {
            table = table.with(NO_LOCAL, true);
        }
        if self.is_retroactive {
            table = table.with(RETROACTIVE, true);
        }
        table.to_bytes().into()
    }

    pub fn of_arguments(arguments: &[u8]) -> JmsConsumerOptions {
        let table = TableRef::parse(arguments).unwrap_or_default();
        let flag = |key| table.find(key).and_then(|it| it.as_bool()) == Some(true);
        JmsConsumerOptions {
            priority: table.find(PRIORITY).and_then(|it| it.as_int()).unwrap_or(0),
            no_local: flag(NO_LOCAL),
            is_retroactive: flag(RETROACTIVE),
        }
    }
}
