//! Ties the description of a route to the function that answers it: the shapes of the body and of the
//! answer are taken from its signature.

use std::marker::PhantomData;

use api::schema::{BodyShape, Described};

use super::body::JsonBody;
use super::reply::{ApiError, ApiReply, ApiResult, EncodedReply};
use super::request::ApiRequest;

pub(super) type CallOperation = fn(&ApiRequest) -> Result<EncodedReply, ApiError>;

/// The function of an operation, with the shapes of its types.
pub(super) struct RunOperation {
    /// Blocks until the event loop has answered.
    pub call: CallOperation,
    pub body: BodyShape,
    pub answer: BodyShape,
}

/// A function of a request, and of its body if that has a type. `Types` tells the two kinds apart.
pub(super) trait TypedOperation<Types> {
    const BODY: BodyShape;
    const ANSWER: BodyShape;

    fn run(self, request: &ApiRequest) -> Result<EncodedReply, ApiError>;
}

impl<F: Fn(&ApiRequest) -> ApiResult<T>, T: Described> TypedOperation<(T,)> for F {
    const BODY: BodyShape = BodyShape::Object;
    const ANSWER: BodyShape = T::SHAPE;

    fn run(self, request: &ApiRequest) -> Result<EncodedReply, ApiError> {
        self(request).map(ApiReply::encoded)
    }
}

impl<F, B: Described, T: Described> TypedOperation<(B, T)> for F
where
    F: Fn(&ApiRequest, JsonBody<B>) -> ApiResult<T>,
{
    const BODY: BodyShape = B::SHAPE;
    const ANSWER: BodyShape = T::SHAPE;

    fn run(self, request: &ApiRequest) -> Result<EncodedReply, ApiError> {
        self(request, JsonBody(PhantomData)).map(ApiReply::encoded)
    }
}

impl RunOperation {
    /// `call` runs the function.
    pub const fn of<Types, F: TypedOperation<Types>>(_: &F, call: CallOperation) -> RunOperation {
        RunOperation {
            call,
            body: F::BODY,
            answer: F::ANSWER,
        }
    }
}
