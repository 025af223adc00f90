//! The request types that sdtd sends, with their maximum versions and the locations of error codes
//! in their responses.

use std::time::Duration;

use kafka_protocol::messages::{self, ApiKey, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};

/// The longest wait for a quota. After it, the next request is sent, and times out as usual.
const MAX_THROTTLE_TIME: Duration = Duration::from_mins(10);

/// An error code other than 0 in a response, with the broker's message if it sent one.
pub type ReportedError<'a> = (i16, Option<&'a str>);

/// A request type that sdtd sends. A new type needs a line in the `kafka_requests!` table.
pub trait KafkaRequest: Request {
    /// The highest version that sdtd is written for. A later one may need other fields: version 10
    /// of `OffsetCommit` names topics only by ID (KIP-848).
    const MAX_VERSION: i16;

    /// Lists the errors in all parts of a response, for the debug log.
    fn list_errors(response: &Self::Response) -> Vec<ReportedError<'_>>;

    /// Returns for how long the broker reads no further request from this connection, because the
    /// client is over a quota (KIP-219).
    fn throttle_time(response: &Self::Response) -> Duration;
}

macro_rules! throttle_time_ms {
    ($response:ident) => {
        $response.throttle_time_ms
    };
    ($response:ident, unthrottled) => {{
        let _ = $response;
        0
    }};
}

/// Adds the errors at one location in a response to `$errors`. A location is a path through lists,
/// which ends in `code`, or in `message` if the code comes with an error message.
macro_rules! add_errors {
    ($errors:ident, $part:ident, code) => {
        if $part.error_code != 0 {
            $errors.push(($part.error_code, None));
        }
    };
    ($errors:ident, $part:ident, message) => {
        if $part.error_code != 0 {
            $errors.push(($part.error_code, $part.error_message.as_deref()));
        }
    };
    ($errors:ident, $part:ident, $list:ident . $($rest:tt)+) => {
        for item in &$part.$list {
            add_errors!($errors, item, $($rest)+);
        }
    };
}

macro_rules! kafka_requests {
    ($($request:ident up to $version:literal $(, $unthrottled:ident)?: $([$($place:tt)+])+;)+) => {$(
        impl KafkaRequest for messages::$request {
            const MAX_VERSION: i16 = $version;

            fn list_errors(response: &Self::Response) -> Vec<ReportedError<'_>> {
                let mut errors = Vec::new();
                $(add_errors!(errors, response, $($place)+);)+
                errors
            }

            fn throttle_time(response: &Self::Response) -> Duration {
                let ms: i32 = throttle_time_ms!(response $(, $unthrottled)?);
                Duration::from_millis(ms.try_into().unwrap_or(0)).min(MAX_THROTTLE_TIME)
            }
        }
    )+};
}

kafka_requests! {
    AddRaftVoterRequest up to 0: [message];
    AlterPartitionReassignmentsRequest up to 1: [message] [responses.partitions.message];
    AlterUserScramCredentialsRequest up to 0: [results.message];
    ApiVersionsRequest up to 4: [code];
    ConsumerGroupDescribeRequest up to 1: [groups.message];
    ControllerRegistrationRequest up to 0: [message];
    CreateAclsRequest up to 3: [results.message];
    CreatePartitionsRequest up to 3: [results.message];
    CreateTopicsRequest up to 7: [topics.message];
    DeleteAclsRequest up to 3: [filter_results.message] [filter_results.matching_acls.message];
    DeleteGroupsRequest up to 2: [results.code];
    DeleteTopicsRequest up to 6: [responses.message];
    DescribeAclsRequest up to 3: [message];
    DescribeClusterRequest up to 2: [message];
    DescribeConfigsRequest up to 4: [results.message];
    DescribeGroupsRequest up to 6: [groups.message];
    DescribeLogDirsRequest up to 4: [code] [results.code];
    DescribeQuorumRequest up to 2, unthrottled: [message] [topics.partitions.message];
    DescribeUserScramCredentialsRequest up to 0: [message] [results.message];
    ElectLeadersRequest up to 2: [code] [replica_election_results.partition_result.message];
    FetchRequest up to 18: [code] [responses.partitions.code];
    FindCoordinatorRequest up to 6: [message];
    HeartbeatRequest up to 4: [code];
    IncrementalAlterConfigsRequest up to 1: [responses.message];
    InitProducerIdRequest up to 5: [code];
    JoinGroupRequest up to 9: [code];
    LeaveGroupRequest up to 5: [code];
    ListGroupsRequest up to 5: [code];
    ListOffsetsRequest up to 10: [topics.partitions.code];
    ListPartitionReassignmentsRequest up to 0: [message];
    MetadataRequest up to 13: [code] [topics.code] [topics.partitions.code];
    OffsetCommitRequest up to 9: [topics.partitions.code];
    OffsetFetchRequest up to 9: [code] [topics.partitions.code] [groups.code] [groups.topics.partitions.code];
    ProduceRequest up to 13: [responses.partition_responses.message];
    RemoveRaftVoterRequest up to 0: [message];
    SaslAuthenticateRequest up to 2, unthrottled: [message];
    SaslHandshakeRequest up to 1, unthrottled: [code];
    SyncGroupRequest up to 5: [code];
    UnregisterBrokerRequest up to 0: [message];
    UpdateFeaturesRequest up to 2: [message] [results.message];
    UpdateRaftVoterRequest up to 0: [code];
}

/// The requests that producers, consumers and the collector repeat for as long as they run.
const FREQUENT_APIS: [ApiKey; 9] = [
    ApiKey::Produce,
    ApiKey::Fetch,
    ApiKey::ListOffsets,
    ApiKey::Heartbeat,
    ApiKey::OffsetCommit,
    ApiKey::OffsetFetch,
    ApiKey::ListGroups,
    ApiKey::DescribeGroups,
    ApiKey::ConsumerGroupDescribe,
];

/// Whether a request is sent so often that it would crowd everything else out of the debug log.
pub fn is_frequent<R: Request>() -> bool {
    FREQUENT_APIS.iter().any(|key| *key as i16 == R::KEY)
}

/// The requests that a KRaft broker forwards to the active controller (KIP-590). Those about the
/// quorum are left out: sdtd sends them to controllers directly, if it knows any.
const FORWARDED_APIS: [ApiKey; 12] = [
    ApiKey::AlterPartitionReassignments,
    ApiKey::AlterUserScramCredentials,
    ApiKey::CreateAcls,
    ApiKey::CreatePartitions,
    ApiKey::CreateTopics,
    ApiKey::DeleteAcls,
    ApiKey::DeleteTopics,
    ApiKey::ElectLeaders,
    ApiKey::IncrementalAlterConfigs,
    ApiKey::ListPartitionReassignments,
    ApiKey::UnregisterBroker,
    ApiKey::UpdateFeatures,
];

/// Whether a KRaft broker forwards a request to the active controller.
pub fn is_forwarded<R: Request>() -> bool {
    FORWARDED_APIS.iter().any(|key| *key as i16 == R::KEY)
}

/// Returns the name of a request type without "Request", such as `Metadata`.
pub fn api_name<R: Request>() -> &'static str {
    let full = std::any::type_name::<R>();
    let last = full.rsplit("::").next().unwrap_or(full);
    last.strip_suffix("Request").unwrap_or(last)
}

/// Converts a topic name to the type that the protocol uses.
pub fn topic_name(name: &str) -> TopicName {
    TopicName(to_str_bytes(name))
}

/// Converts a string to the type that the protocol uses.
pub fn to_str_bytes(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::produce_response::{
        PartitionProduceResponse, TopicProduceResponse,
    };
    use kafka_protocol::messages::{ProduceRequest, ProduceResponse};

    use super::*;

    #[test]
    fn errors_are_found_in_the_parts_of_a_response() {
        let accepted = PartitionProduceResponse::default();
        let refused = PartitionProduceResponse::default()
            .with_error_code(19)
            .with_error_message(Some(to_str_bytes("too few")));
        let topic =
            TopicProduceResponse::default().with_partition_responses(vec![accepted, refused]);
        let response = ProduceResponse::default().with_responses(vec![topic]);

        assert_eq!(
            ProduceRequest::list_errors(&response),
            [(19, Some("too few"))]
        );
    }
}
