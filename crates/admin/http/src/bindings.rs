//! Bindings. One is named by its ends and its properties key, which stands for routing key and
//! arguments.

use api::fields;
use api::rabbitmq::RabbitBinding;
use api::schema::RowList;
use broker::topology::{BindingTarget, BindingTargetName, Topology, TopologyScope};
use control::object_change::ObjectChange;
use control::rabbitmq::{binding_key, objects, without_effect};
use control::rows::ends;
use declarations::rabbitmq::definition::DefinedBinding;

use super::client_refusal::check_name;
use super::declaration::Declaration;
use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

const ORDER: [&str; 5] =
    fields!(RabbitBinding: vhost, source, destination, routing_key, properties_key);

fn reply(request: &ApiRequest, mut rows: Vec<RabbitBinding>) -> ApiResult<RowList<RabbitBinding>> {
    rows.iter_mut().for_each(|row| row.typed_arguments = None);
    list::reply_rows_by(request, rows, &ORDER)
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let scopes = request.scopes()?.into_iter();
    let rows = scopes.flat_map(|scope| rows(&request.topology, scope, request.vhost_name(scope)));
    reply(request, rows.collect())
}

/// The bindings of a virtual host, with those of all queues to the default exchange.
fn rows<'t>(
    topology: &'t Topology,
    scope: TopologyScope<'t>,
    vhost: &'t str,
) -> impl Iterator<Item = RabbitBinding> + 't {
    let default = scope
        .queues()
        .map(|queue| objects::default_binding(queue, vhost));
    let declared = scope.bindings();
    let declared =
        declared.map(move |binding| objects::binding(binding, ends(topology, binding), vhost));
    default.chain(declared)
}

/// An exchange that does not exist has no bindings.
pub(super) fn from_exchange(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let (name, vhost) = (request.exchange("exchange"), request.vhost_name(scope));
    let rows: Vec<_> = match (name, scope.address(name)) {
        ("", _) => {
            let queues = scope.queues();
            queues
                .map(|queue| objects::default_binding(queue, vhost))
                .collect()
        }
        (_, Some(exchange)) => {
            let topology = &request.topology;
            let bindings = topology.bindings_from(exchange);
            bindings
                .map(|binding| objects::binding(binding, self::ends(topology, binding), vhost))
                .collect()
        }
        (_, None) => Vec::new(),
    };
    reply(request, rows)
}

pub(super) fn to_exchange(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let name = request.exchange("exchange");
    reply_to(request, DestinationKind::Exchange, name, |_| true)
}

pub(super) fn to_queue(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let name = request.path("queue");
    reply_to(request, DestinationKind::Queue, name, |_| true)
}

/// The bindings to a destination from the wanted exchanges. One that does not exist has none.
fn reply_to(
    request: &ApiRequest,
    kind: DestinationKind,
    destination: &str,
    is_wanted: impl Fn(&str) -> bool,
) -> ApiResult<RowList<RabbitBinding>> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let vhost = request.vhost_name(scope);
    let mut rows = Vec::new();
    let target = match kind {
        DestinationKind::Queue => scope.queue(destination).map(|queue| {
            rows.extend(is_wanted("").then(|| objects::default_binding(queue, vhost)));
            BindingTarget::Queue(queue.id)
        }),
        DestinationKind::Exchange => {
            let exchange = scope.address(destination);
            exchange.map(|exchange| BindingTarget::Address(exchange.id))
        }
    };
    let bindings = target.map(|target| request.topology.bindings_to(target));
    for binding in bindings.iter().flatten() {
        let ends = self::ends(&request.topology, binding);
        if is_wanted(ends.0) {
            rows.push(objects::binding(binding, ends, vhost));
        }
    }
    reply(request, rows)
}

/// The part of the path that tells queues from exchanges.
#[derive(Clone, Copy, PartialEq, Eq)]
enum DestinationKind {
    Queue,
    Exchange,
}

/// Both ends in the path.
struct Ends<'r> {
    source: &'r str,
    kind: DestinationKind,
    destination: &'r str,
}

impl Ends<'_> {
    fn read(request: &ApiRequest) -> Result<Ends<'_>, ApiError> {
        let (kind, destination) = match request.path("kind") {
            "q" => (DestinationKind::Queue, request.path("destination")),
            "e" => (DestinationKind::Exchange, request.exchange("destination")),
            _ => return Err(ApiError::no_object()),
        };
        let source = request.exchange("source");
        check_name(source)?;
        check_name(destination)?;
        Ok(Ends {
            source,
            kind,
            destination,
        })
    }

    fn binding<'b>(&'b self, key: &'b str, arguments: &'b [u8]) -> DefinedBinding<'b> {
        let name = self.destination.into();
        DefinedBinding {
            source: self.source,
            target: match self.kind {
                DestinationKind::Queue => BindingTargetName::Queue(name),
                DestinationKind::Exchange => BindingTargetName::Address(name),
            },
            key,
            arguments,
        }
    }
}

pub(super) fn between(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let ends = Ends::read(request)?;
    reply_to(request, ends.kind, ends.destination, |source| {
        source == ends.source
    })
}

pub(super) fn bind(request: &ApiRequest) -> ApiResult {
    let ends = Ends::read(request)?;
    let declaration = Declaration::read(request, &["routing_key"], without_effect::of_binding)?;
    let routing_key = declaration.text("routing_key")?.unwrap_or_default();
    check_name(routing_key)?;
    let arguments = &declaration.arguments;
    request.change_as_user(&ObjectChange::Bind(ends.binding(routing_key, arguments)))?;
    let key = binding_key::properties_key(routing_key, arguments);
    let [destination, key] = [request.path("destination"), &key].map(binding_key::quoted_part);
    Ok(ApiReply::created_at(&format!("{destination}/{key}")))
}

/// The row of the binding in the path, with its routing key and its encoded arguments.
fn find(request: &ApiRequest) -> Result<(RabbitBinding, String, Vec<u8>), ApiError> {
    let ends = Ends::read(request)?;
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let wanted = request.path("properties");
    let vhost = request.vhost_name(scope);
    let target = match ends.kind {
        DestinationKind::Queue => {
            let queue = scope.queue(ends.destination);
            let queue = queue.ok_or_else(ApiError::no_object)?;
            if ends.source.is_empty() {
                let row = objects::default_binding(queue, vhost);
                let is_wanted = row.properties_key == wanted;
                let found = is_wanted.then(|| (row, ends.destination.to_owned(), Vec::new()));
                return found.ok_or_else(ApiError::no_object);
            }
            BindingTarget::Queue(queue.id)
        }
        DestinationKind::Exchange => {
            let address = scope.address(ends.destination);
            BindingTarget::Address(address.ok_or_else(ApiError::no_object)?.id)
        }
    };
    let source = scope.address(ends.source).ok_or_else(ApiError::no_object)?;
    let bindings = request.topology.bindings_to(target).into_iter();
    let mut bindings = bindings.filter(|binding| binding.spec.source == source.id);
    let is_wanted =
        |key: &str, arguments: &[u8]| binding_key::properties_key(key, arguments) == wanted;
    let found = bindings.find(|binding| is_wanted(&binding.spec.key, &binding.spec.arguments));
    let binding = found.ok_or_else(ApiError::no_object)?;
    let row = objects::binding(&binding, self::ends(&request.topology, &binding), vhost);
    Ok((
        row,
        binding.spec.key.to_string(),
        binding.spec.arguments.to_vec(),
    ))
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitBinding> {
    let (mut row, ..) = find(request)?;
    row.typed_arguments = None;
    list::reply_one(request, row)
}

pub(super) fn unbind(request: &ApiRequest) -> ApiResult {
    let (_, routing_key, arguments) = find(request)?;
    let ends = Ends::read(request)?;
    request.change_as_user(&ObjectChange::Unbind(
        ends.binding(&routing_key, &arguments),
    ))?;
    Ok(ApiReply::done())
}
