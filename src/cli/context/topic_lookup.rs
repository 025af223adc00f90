//! Finds topics through the driver of their service.

use crate::failure::CommandFailure;
use sdtd_driver::TopicInfo;
use sdtd_inventory::nearest::suggest_names;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::service_handle::ServiceHandle;

impl ServiceHandle {
    /// Fetches all topics through the service's driver.
    pub(crate) async fn list_topics(&self) -> Result<Vec<TopicInfo>, CommandFailure> {
        Ok(self
            .driver
            .require_topics()?
            .list_topics(self.driver_request())
            .await?)
    }

    /// Fetches a topic by its name, and fails if it does not exist.
    pub(crate) async fn find_topic(&self, name: &str) -> Result<TopicInfo, CommandFailure> {
        Ok(take_topic(self.list_topics().await?, name)?)
    }
}

/// Returns the topic with this name from a list; the error suggests the nearest names.
pub(crate) fn take_topic(mut topics: Vec<TopicInfo>, name: &str) -> Result<TopicInfo, Problem> {
    if let Some(index) = topics.iter().position(|topic| topic.name == name) {
        return Ok(topics.swap_remove(index));
    }
    let known = topics
        .iter()
        .filter(|topic| !topic.internal)
        .map(|topic| topic.name.as_str());
    let help = suggest_names(name, known.collect()).unwrap_or_else(|| {
        format!("there are no topics yet; `sdtd topics create {name}` creates it")
    });
    Err(Problem::new(
        ErrorCode::UnknownTopic,
        format!("there is no topic `{name}`"),
    )
    .with_help(help))
}
