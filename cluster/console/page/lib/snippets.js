// Commands and code with which the usual clients reach a node.

/**
 * @param {ClientPort} port
 * @param {string} consoleHost By which the browser has reached the console.
 */
export function endpoint({ address, is_at_console_host, issuer }, consoleHost) {
  const reached = is_at_console_host ? consoleHost + address.slice(address.lastIndexOf(":")) : address;
  return `${issuer === null ? "http" : "https"}://${reached}`;
}

/**
 * One word of a shell, which would take the brackets of an IPv6 address for a pattern.
 * @param {string} text
 */
const word = (text) => (/^[\w.:/-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);

/** @param {(string | false)[]} parts */
const command = (...parts) => parts.filter(Boolean).join(" ");

/** All three S3 clients read these, so no secret ends up in a file. */
export const VARIABLES = [
  "export AWS_ACCESS_KEY_ID=YOUR_ACCESS_KEY",
  "export AWS_SECRET_ACCESS_KEY=YOUR_SECRET_KEY",
  "export BUCKET=YOUR_BUCKET",
].join("\n");

/**
 * Each of these lists one bucket, which is all that the key of an application may see.
 * @param {string} url
 * @param {ClientPort} port
 * @returns {[client: string, snippet: string][]}
 */
export function s3Snippets(url, { issuer }) {
  const needsCa = issuer === "cluster";
  const aws = command("aws --endpoint-url", word(url), needsCa && "--ca-bundle ca.pem", "s3 ls s3://$BUCKET");
  const boto3 = [
    "import os",
    "import boto3",
    "",
    `s3 = boto3.client("s3", endpoint_url=${JSON.stringify(url)}${needsCa ? ', verify="ca.pem"' : ""})`,
    'for found in s3.list_objects_v2(Bucket=os.environ["BUCKET"]).get("Contents", []):',
    '    print(found["Key"])',
  ];
  const rclone = [
    `rclone config create onefold s3 provider=Other env_auth=true endpoint=${word(url)}`,
    command("rclone", needsCa && "--ca-cert ca.pem", "lsf onefold:$BUCKET"),
  ];
  return [
    ["AWS CLI", aws],
    ["boto3", boto3.join("\n")],
    ["rclone", rclone.join("\n")],
  ];
}

/**
 * Lists the first keys.
 * @param {string} url
 * @param {ClientPort} port
 */
export function etcdSnippet(url, { issuer, needs_client_certificate }) {
  const trust = {
    cluster: "--cacert ca.pem",
    other: "--cacert etcd-ca.pem",
    temporary: "--insecure-transport=false --insecure-skip-tls-verify",
  };
  const identity = issuer === "cluster" ? "--cert login.pem --key login.pem" : "--cert client.pem --key client.key";
  return command(
    "etcdctl --endpoints",
    word(url),
    issuer !== null && trust[issuer],
    needs_client_certificate && identity,
    "get '' --prefix --keys-only --limit 10",
  );
}
