//! Bindings. One is named by its ends and its properties key, which stands for routing key and
//! arguments.

use api::rabbitmq::RabbitBinding;
use api::schema::RowList;
use broker::topology::{Binding, BindingTarget, BindingTargetName, Queue, TopologyScope};
use control::object_change::ObjectChange;
use control::rabbitmq::{binding_key, objects, without_effect};
use control::rows::ends;
use declarations::rabbitmq::definition::DefinedBinding;

use super::client_refusal::check_name;
use super::declaration::Declaration;
use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// A binding whose row is not made yet.
struct ListedBinding<'t> {
    /// The virtual host, the source, the destination and the routing key: the order of a list.
    names: [&'t str; 4],
    origin: BindingOrigin<'t>,
}

enum BindingOrigin<'t> {
    /// Every queue is bound to the default exchange.
    Default(&'t Queue),
    Declared(&'t Binding),
}

impl<'t> ListedBinding<'t> {
    fn of_queue(
        request: &'t ApiRequest,
        scope: TopologyScope<'_>,
        queue: &'t Queue,
    ) -> ListedBinding<'t> {
        let name = &*queue.spec.name;
        ListedBinding {
            names: [request.vhost_name(scope), "", name, name],
            origin: BindingOrigin::Default(queue),
        }
    }

    fn declared(
        request: &'t ApiRequest,
        scope: TopologyScope<'_>,
        binding: &'t Binding,
    ) -> ListedBinding<'t> {
        let (source, _, destination) = ends(&request.topology, binding);
        ListedBinding {
            names: [
                request.vhost_name(scope),
                source,
                destination,
                &binding.spec.key,
            ],
            origin: BindingOrigin::Declared(binding),
        }
    }

    fn properties_key(&self) -> String {
        let arguments: &[u8] = match self.origin {
            BindingOrigin::Default(_) => &[],
            BindingOrigin::Declared(binding) => &binding.spec.arguments,
        };
        binding_key::properties_key(self.names[3], arguments)
    }

    fn row(&self) -> RabbitBinding {
        let [vhost, source, destination, _] = self.names;
        let row = match self.origin {
            BindingOrigin::Default(queue) => objects::default_binding(queue, vhost),
            BindingOrigin::Declared(binding) => {
                objects::binding(binding, (source, "", destination), vhost)
            }
        };
        RabbitBinding {
            typed_arguments: None,
            ..row
        }
    }
}

fn reply(
    request: &ApiRequest,
    mut found: Vec<ListedBinding<'_>>,
) -> ApiResult<RowList<RabbitBinding>> {
    found.sort_by_key(|it| it.names);
    for equal in found.chunk_by_mut(|one, next| one.names == next.names) {
        equal.sort_by_cached_key(ListedBinding::properties_key);
    }
    list::reply_each(request, &found, ListedBinding::row, &[])
}

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let mut found = Vec::new();
    for scope in request.scopes()? {
        found.extend(
            scope
                .client_queues()
                .map(|it| ListedBinding::of_queue(request, scope, it)),
        );
        found.extend(
            scope
                .bindings()
                .map(|it| ListedBinding::declared(request, scope, it)),
        );
    }
    reply(request, found)
}

/// An exchange that does not exist has no bindings.
pub(super) fn from_exchange(request: &ApiRequest) -> ApiResult<RowList<RabbitBinding>> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let name = request.exchange("exchange");
    let found = match (name, scope.address(name)) {
        ("", _) => Vec::from_iter(
            scope
                .client_queues()
                .map(|it| ListedBinding::of_queue(request, scope, it)),
        ),
        (_, Some(exchange)) => {
            let bindings = request.topology.bindings_from(exchange);
            Vec::from_iter(bindings.map(|it| ListedBinding::declared(request, scope, it)))
        }
        (_, None) => Vec::new(),
    };
    reply(request, found)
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
    let queue = scope
        .queue(destination)
        .filter(|_| kind == DestinationKind::Queue);
    let target = match kind {
        DestinationKind::Queue => queue.map(|queue| BindingTarget::Queue(queue.id)),
        DestinationKind::Exchange => {
            let exchange = scope.address(destination);
            exchange.map(|exchange| BindingTarget::Address(exchange.id))
        }
    };
    let bindings = target.map(|target| request.topology.bindings_to(target));
    let default = queue.map(|it| ListedBinding::of_queue(request, scope, it));
    let declared = bindings
        .iter()
        .flatten()
        .map(|it| ListedBinding::declared(request, scope, it));
    let found = default
        .into_iter()
        .chain(declared)
        .filter(|it| is_wanted(it.names[1]));
    reply(request, found.collect())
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
