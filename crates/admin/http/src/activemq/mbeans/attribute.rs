//! Tables of attributes. They serve `read` and `list`.

use serde_json::Value;

use super::MbeanServer;
use super::failure::JmxFailure;

/// An attribute of the MBeans of one kind.
pub(super) struct Attribute<T> {
    pub about: AboutAttribute,
    pub value: ReadAttribute<T>,
}

pub(in crate::activemq) struct AboutAttribute {
    pub name: &'static str,
    pub java_type: JavaType,
    pub description: &'static str,
    /// It is about the machine. Users need the same tag as in the management API.
    pub needs_monitoring: bool,
    /// It exists only while the statistics plugin measures it.
    pub needs_statistics: bool,
}

pub(super) type ReadAttribute<T> = fn(&T, &MbeanServer<'_>) -> Result<Value, JmxFailure>;

/// The types that ActiveMQ's attributes and operations have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::activemq) enum JavaType {
    Boolean,
    Int,
    Long,
    Double,
    Text,
    Map,
    Name,
    Names,
    /// A message.
    Data,
    /// Several messages.
    DataList,
    /// Rows by their keys.
    Table,
    Void,
}

impl JavaType {
    /// As Java writes it.
    pub fn name(self) -> &'static str {
        match self {
            JavaType::Boolean => "boolean",
            JavaType::Int => "int",
            JavaType::Long => "long",
            JavaType::Double => "double",
            JavaType::Text => "java.lang.String",
            JavaType::Map => "java.util.Map",
            JavaType::Name => "javax.management.ObjectName",
            JavaType::Names => "[Ljavax.management.ObjectName;",
            JavaType::Data => "javax.management.openmbean.CompositeData",
            JavaType::DataList => "[Ljavax.management.openmbean.CompositeData;",
            JavaType::Table => "javax.management.openmbean.TabularData",
            JavaType::Void => "void",
        }
    }
}

pub(super) const fn attribute<T>(
    name: &'static str,
    java_type: JavaType,
    description: &'static str,
    value: ReadAttribute<T>,
) -> Attribute<T> {
    let about = AboutAttribute {
        name,
        java_type,
        description,
        needs_monitoring: false,
        needs_statistics: false,
    };
    Attribute { about, value }
}

/// An attribute for users who may monitor the machine.
pub(super) const fn machine_attribute<T>(
    name: &'static str,
    java_type: JavaType,
    description: &'static str,
    value: ReadAttribute<T>,
) -> Attribute<T> {
    let mut attribute = attribute(name, java_type, description, value);
    attribute.about.needs_monitoring = true;
    attribute
}

/// An attribute that only the statistics plugin measures.
pub(super) const fn statistics_attribute<T>(
    name: &'static str,
    java_type: JavaType,
    description: &'static str,
    value: ReadAttribute<T>,
) -> Attribute<T> {
    let mut attribute = attribute(name, java_type, description, value);
    attribute.about.needs_statistics = true;
    attribute
}
