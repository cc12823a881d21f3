//! Keys: reads, writes, transactions, compaction.

use futures::stream::BoxStream;
use onefold_kv::KvError;
use tonic::{Request, Response, Status, async_trait};

use crate::convert;
use crate::errors::status;
use crate::gateway::{Gateway, Reply};
use crate::proto::etcdserverpb::kv_server::Kv;
use crate::proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
};
use crate::services::range_stream::range_stream;

impl Gateway {
    fn check_writable(&self) -> Result<(), Status> {
        if self.options.is_reserved {
            return Err(Status::permission_denied(
                "this keyspace has the logs of durable services; `onefold service remove` deletes a service with its log",
            ));
        }
        Ok(())
    }
}

#[async_trait]
impl Kv for Gateway {
    async fn range(&self, request: Request<RangeRequest>) -> Reply<RangeResponse> {
        self.metrics.demand.note();
        let call = self.admit(request).await?;
        let request = convert::range_request(call.request)?;
        let response = call.kv.range(request).await.map_err(status)?;
        let header = self.header(response.header);
        Ok(Response::new(convert::range_response(response, header)))
    }

    type RangeStreamStream = BoxStream<'static, Result<RangeStreamResponse, Status>>;

    async fn range_stream(&self, request: Request<RangeRequest>) -> Reply<Self::RangeStreamStream> {
        let call = self.admit(request).await?;
        let request = convert::range_request(call.request)?;
        let permit = self.admission.range_stream()?;
        Ok(Response::new(range_stream(self.clone(), call.kv, request, permit)?))
    }

    async fn put(&self, request: Request<PutRequest>) -> Reply<PutResponse> {
        self.metrics.demand.note();
        let call = self.admit(request).await?;
        self.check_writable()?;
        let sample = self.metrics.writes.begin();
        let response = call.kv.put(convert::put_request(call.request)).await.map_err(status)?;
        if let Some(sample) = sample {
            sample.end();
        }
        let header = self.header(response.header);
        Ok(Response::new(convert::put_response(response, header)))
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Reply<DeleteRangeResponse> {
        self.metrics.demand.note();
        let call = self.admit(request).await?;
        self.check_writable()?;
        let request = convert::delete_request(call.request);
        let response = call.kv.delete_range(request).await.map_err(status)?;
        let header = self.header(response.header);
        Ok(Response::new(convert::delete_response(response, header)))
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Reply<TxnResponse> {
        self.metrics.demand.note();
        let mut call = self.admit(request).await?;
        let request = convert::txn_request(std::mem::take(&mut call.request))?;
        let is_write = !request.is_read_only();
        if is_write {
            self.check_writable()?;
            call.require(onefold_authz::Action::Write)?;
        }
        if request.operations() > self.options.txn_operations_max {
            return Err(status(KvError::TooManyOperations));
        }
        let sample = if is_write { self.metrics.writes.begin() } else { None };
        let response = call.kv.txn(request).await.map_err(status)?;
        if let Some(sample) = sample {
            sample.end();
        }
        let header = self.header(response.header);
        Ok(Response::new(convert::txn_response(response, header)))
    }

    async fn compact(&self, request: Request<CompactionRequest>) -> Reply<CompactionResponse> {
        let call = self.admit(request).await?;
        let request = convert::compact_request(call.request);
        let response = call.kv.compact(request).await.map_err(status)?;
        Ok(Response::new(CompactionResponse { header: self.header(response.header) }))
    }
}
