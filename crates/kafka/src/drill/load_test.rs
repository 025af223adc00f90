//! Implements [`LoadTest`], the capability that fault drills use.

use async_trait::async_trait;

use sdtd_driver::DriverRequest;
use sdtd_driver::drill::{LoadCheck, LoadSpec, LoadTest, LoadVerdict, PreparedLoad};
use sdtd_model::event::Problem;

use super::{check, load};
use crate::driver::KafkaDriver;

#[async_trait]
impl LoadTest for KafkaDriver {
    async fn prepare_load(
        &self,
        request: DriverRequest<'_>,
        load: &LoadSpec,
    ) -> Result<Box<dyn PreparedLoad>, Problem> {
        load::prepare_load(request, load).await
    }

    async fn judge_load(
        &self,
        request: DriverRequest<'_>,
        check: &LoadCheck,
    ) -> Result<LoadVerdict, Problem> {
        check::check_load(request, check).await
    }
}
