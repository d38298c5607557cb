// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists Kubernetes objects without the server, with the CA in a node's configuration. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { openHttpConnection, readText } from "../../../lib/rpc/http1/client.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { issueKubernetesAdminCertificate } from "../../../talos/config/secrets/certificates.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";
import {
  asText,
  asTrees,
  parseTree,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";

/** A Talos node, with its machine configuration. */
export interface ConfiguredNode {
  readonly address: string;
  readonly config: string;
}

const DIAL_TIMEOUT_MS = 5_000;
const LIST_TIMEOUT_MS = 60_000;
const MAX_PAGE_BYTES = 32 << 20;
const HOUR_MS = 3_600_000;

/** Lists a collection at the API server of a control plane. Throws `notFound` for an unknown kind. */
export async function listFromNode(
  { address, config }: ConfiguredNode,
  path: string,
): Promise<Tree[]> {
  const { kubernetesCa: { crt, key } = {}, apiServerPort: port } = configFacts(
    parseDocuments(config),
  );
  if (crt === undefined || key === undefined) {
    throw new CodedError("failedPrecondition", `Node ${address} is no control plane`);
  }
  const validity = { nowMs: Date.now() - HOUR_MS, lifetimeMs: 2 * HOUR_MS };
  const client = await issueKubernetesAdminCertificate({ crt, key }, validity);
  using cleanup = new DisposableStack();
  const [hostname, signal] = [
    parseNodeAddress(address).host,
    AbortSignal.timeout(DIAL_TIMEOUT_MS),
  ];
  const tls = {
    ca: crt,
    cert: client.crt,
    key: client.key,
    serverName: "kubernetes",
    alpn: ["http/1.1"],
  };
  const stream = await wrapTlsClient(await dialTcp({ hostname, port, signal }), tls);
  const connection = openHttpConnection(stream, "kubernetes");
  cleanup.defer(() => connection.close());
  cleanup.adopt(setTimeout(() => connection.close(), LIST_TIMEOUT_MS), clearTimeout);

  const objects: Tree[] = [];
  let next = "";
  do {
    const query = `limit=200${next && `&continue=${encodeURIComponent(next)}`}`;
    const target = `${path}${path.includes("?") ? "&" : "?"}${query}`;
    const response = await connection.send({ method: "GET", target });
    if (response.status !== 200) {
      throw new CodedError(
        response.status === 404 ? "notFound" : "unavailable",
        `The API server of ${address} answered ${response.status}`,
      );
    }
    const page = parseTree(await readText(response, MAX_PAGE_BYTES));
    objects.push(...asTrees(page.items));
    next = asText(valueAt(page, "metadata", "continue"));
  } while (next !== "");
  return objects;
}
