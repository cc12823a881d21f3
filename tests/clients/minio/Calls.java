// The calls of MinIO's SDK for Java: java -ea Calls.java HOST:PORT.

import io.minio.*;
import io.minio.errors.ErrorResponseException;
import io.minio.messages.*;
import java.io.ByteArrayInputStream;
import java.net.URI;
import java.nio.file.*;
import java.time.ZonedDateTime;
import java.util.*;

public class Calls {
  static final String B = "shelf", KEY = "a b/\u00fc+1";
  static final Map<String, String> TAGS = Map.of("team", "a");
  static MinioClient s3;

  public static void main(String[] arguments) throws Exception {
    s3 = MinioClient.builder().endpoint("http://" + arguments[0]).credentials("onefold", "onefold-secret").build();
    assert !s3.bucketExists(BucketExistsArgs.builder().bucket(B).build());
    s3.makeBucket(MakeBucketArgs.builder().bucket(B).objectLock(true).build());
    assert s3.listBuckets().get(0).name().equals(B);
    settings();
    objects();
    uploads("http://" + arguments[0]);
    locks();
    removal();
    // The client's threads would linger for a minute.
    System.exit(0);
  }

  static void settings() throws Exception {
    var versioning = new VersioningConfiguration(VersioningConfiguration.Status.ENABLED, null, null, null);
    s3.setBucketVersioning(SetBucketVersioningArgs.builder().bucket(B).config(versioning).build());
    assert s3.getBucketVersioning(GetBucketVersioningArgs.builder().bucket(B).build()).status() == versioning.status();
    s3.setBucketTags(SetBucketTagsArgs.builder().bucket(B).tags(TAGS).build());
    assert s3.getBucketTags(GetBucketTagsArgs.builder().bucket(B).build()).get().equals(TAGS);
    s3.deleteBucketTags(DeleteBucketTagsArgs.builder().bucket(B).build());
    s3.setBucketPolicy(SetBucketPolicyArgs.builder().bucket(B).config(Files.readString(Path.of("policy.json"))).build());
    assert s3.getBucketPolicy(GetBucketPolicyArgs.builder().bucket(B).build()).contains("GetObject");
    s3.deleteBucketPolicy(DeleteBucketPolicyArgs.builder().bucket(B).build());
    var expiry = new LifecycleConfiguration.Expiration((ZonedDateTime) null, 7, null, null);
    var rules = List.of(new LifecycleConfiguration.Rule(Status.ENABLED, null, expiry, new Filter("old/"), "old", null, null, null));
    s3.setBucketLifecycle(SetBucketLifecycleArgs.builder().bucket(B).config(new LifecycleConfiguration(rules)).build());
    assert s3.getBucketLifecycle(GetBucketLifecycleArgs.builder().bucket(B).build()).rules().size() == 1;
    s3.deleteBucketLifecycle(DeleteBucketLifecycleArgs.builder().bucket(B).build());
    s3.setBucketEncryption(SetBucketEncryptionArgs.builder().bucket(B).config(SseConfiguration.newConfigWithSseS3Rule()).build());
    s3.deleteBucketEncryption(DeleteBucketEncryptionArgs.builder().bucket(B).build());
    assert s3.getBucketReplication(GetBucketReplicationArgs.builder().bucket(B).build()) == null;
    s3.getBucketNotification(GetBucketNotificationArgs.builder().bucket(B).build());
    s3.deleteBucketNotification(DeleteBucketNotificationArgs.builder().bucket(B).build());
  }

  static void objects() throws Exception {
    s3.uploadObject(UploadObjectArgs.builder().bucket(B).object(KEY).filename("policy.json").userMetadata(TAGS).build());
    assert s3.statObject(StatObjectArgs.builder().bucket(B).object(KEY).build()).userMetadata().getFirst("team").equals("a");
    assert s3.getObject(GetObjectArgs.builder().bucket(B).object(KEY).offset(2L).length(1L).build()).read() == 'V';
    var large = new ByteArrayInputStream(new byte[6 << 20]);
    s3.putObject(PutObjectArgs.builder().bucket(B).object("large").stream(large, null, 5L << 20).build());
    var part = SourceObject.builder().bucket(B).object("large").build();
    s3.composeObject(ComposeObjectArgs.builder().bucket(B).object("joined").sources(Arrays.asList(part, part)).build());
    var source = SourceObject.builder().bucket(B).object("joined").build();
    s3.copyObject(CopyObjectArgs.builder().bucket(B).object("copy").source(source).build());
    s3.downloadObject(DownloadObjectArgs.builder().bucket(B).object("copy").filename("fetched").overwrite(true).build());
    assert Files.size(Path.of("fetched")) == 12 << 20;
    for (var isV1 : List.of(false, true)) {
      var names = new ArrayList<String>();
      for (var it : s3.listObjects(ListObjectsArgs.builder().bucket(B).recursive(true).maxKeys(2).useApiVersion1(isV1).build())) {
        names.add(it.get().objectName());
      }
      assert names.equals(List.of(KEY, "copy", "joined", "large")) : names;
    }
    s3.setObjectTags(SetObjectTagsArgs.builder().bucket(B).object(KEY).tags(TAGS).build());
    assert s3.getObjectTags(GetObjectTagsArgs.builder().bucket(B).object(KEY).build()).get().equals(TAGS);
    s3.deleteObjectTags(DeleteObjectTagsArgs.builder().bucket(B).object(KEY).build());
    var link = s3.getPresignedObjectUrl(GetPresignedObjectUrlArgs.builder().bucket(B).object(KEY).method(Http.Method.GET).build());
    assert URI.create(link).toURL().openStream().read() == '{';
  }

  static void uploads(String endpoint) throws Exception {
    var parts = MinioAsyncClient.builder().endpoint(endpoint).credentials("onefold", "onefold-secret").build();
    var id = parts.createMultipartUpload(CreateMultipartUploadArgs.builder().bucket(B).object("parts").build()).get().result().uploadId();
    parts.uploadPart(UploadPartArgs.builder().bucket(B).object("parts").uploadId(id).partNumber(1).data(new byte[1], 1).build()).get();
    assert parts.listParts(ListPartsArgs.builder().bucket(B).object("parts").uploadId(id).build()).get().result().parts().size() == 1;
    var open = parts.listMultipartUploads(ListMultipartUploadsArgs.builder().bucket(B).prefix("parts").build());
    assert open.get().result().uploads().size() == 1;
    parts.abortMultipartUpload(AbortMultipartUploadArgs.builder().bucket(B).object("parts").uploadId(id).build()).get();
  }

  static void locks() throws Exception {
    var lock = new ObjectLockConfiguration(RetentionMode.GOVERNANCE, new ObjectLockConfiguration.RetentionDurationDays(1));
    s3.setObjectLockConfiguration(SetObjectLockConfigurationArgs.builder().bucket(B).config(lock).build());
    assert s3.getObjectLockConfiguration(GetObjectLockConfigurationArgs.builder().bucket(B).build()).mode() == lock.mode();
    s3.deleteObjectLockConfiguration(DeleteObjectLockConfigurationArgs.builder().bucket(B).build());
    s3.enableObjectLegalHold(EnableObjectLegalHoldArgs.builder().bucket(B).object(KEY).build());
    assert s3.isObjectLegalHoldEnabled(IsObjectLegalHoldEnabledArgs.builder().bucket(B).object(KEY).build());
    s3.disableObjectLegalHold(DisableObjectLegalHoldArgs.builder().bucket(B).object(KEY).build());
    var retention = new Retention(lock.mode(), ZonedDateTime.now().plusDays(1));
    s3.setObjectRetention(SetObjectRetentionArgs.builder().bucket(B).object(KEY).config(retention).build());
    assert s3.getObjectRetention(GetObjectRetentionArgs.builder().bucket(B).object(KEY).build()).mode() == lock.mode();
    assert s3.statObject(StatObjectArgs.builder().bucket(B).object(KEY).build()).lockRetainUntilDate() != null;
  }

  static void removal() throws Exception {
    s3.removeObject(RemoveObjectArgs.builder().bucket(B).object(KEY).build());
    try {
      s3.getObject(GetObjectArgs.builder().bucket(B).object(KEY).build());
      assert false;
    } catch (ErrorResponseException error) {
      assert error.errorResponse().code().equals("NoSuchKey");
    }
    var all = new ArrayList<DeleteRequest.Object>();
    for (var it : s3.listObjects(ListObjectsArgs.builder().bucket(B).recursive(true).includeVersions(true).build())) {
      all.add(new DeleteRequest.Object(it.get().objectName(), it.get().versionId()));
    }
    for (var bypass : List.of(false, true)) {
      var kept = new ArrayList<String>();
      for (var it : s3.removeObjects(RemoveObjectsArgs.builder().bucket(B).objects(all).bypassGovernanceMode(bypass).build())) {
        kept.add(it.get().objectName());
      }
      assert kept.contains(KEY) != bypass : kept;
    }
    s3.removeBucket(RemoveBucketArgs.builder().bucket(B).build());
  }
}
