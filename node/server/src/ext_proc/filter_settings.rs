//! Settings of Envoy's filter with which a binding cannot work.

use crate::metrics::FilterMistake;
use crate::rls::messages::envoy::extensions::filters::http::ext_proc::v3::processing_mode::BodySendMode;
use crate::rls::messages::envoy::service::ext_proc::v3::ProtocolConfiguration;

/// What the first message of a stream says about them.
#[derive(Clone, Copy, Default)]
pub(super) struct FilterSettings {
    pub is_observing: bool,
    pub protocol: ProtocolConfiguration,
}

impl FilterSettings {
    /// Whether a response's body may pass unseen although the request's has arrived. Otherwise that shows that Envoy sends the
    /// bodies that the node asks for.
    pub fn may_hide_response_body(self) -> bool {
        self.protocol.request_body_mode() != BodySendMode::None
            && self.protocol.response_body_mode() != BodySendMode::Streamed
    }

    /// For a request of which the node needs these bodies.
    pub fn mistake(self, needs_request: bool, needs_response: bool) -> Option<FilterMistake> {
        let request = self.protocol.request_body_mode();
        let response = self.protocol.response_body_mode();
        let is_duplex = |mode| matches!(mode, BodySendMode::FullDuplexStreamed | BodySendMode::Grpc);
        let lacks_body =
            (needs_request && request == BodySendMode::None) || (needs_response && response == BodySendMode::None);
        match () {
            () if self.is_observing => Some(FilterMistake::ObservabilityMode),
            () if is_duplex(request) || is_duplex(response) => Some(FilterMistake::DuplexBody),
            () if self.protocol.send_body_without_waiting_for_header_response && lacks_body => {
                Some(FilterMistake::BodyWithoutWaiting)
            }
            () => None,
        }
    }
}
