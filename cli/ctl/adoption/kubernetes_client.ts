// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists Kubernetes objects without the server, with the CA in a node's configuration. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { openHttpConnection, readText } from "../../../lib/rpc/http1/client.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { type TlsClientOptions, wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { issueKubernetesAdminCertificate } from "../../../talos/config/secrets/certificates.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";
import {
  type Collection,
  type ListObjects,
  reducePage,
} from "../../../adapters/kubernetes/collections.ts";
import {
  asText,
  asTrees,
  parseTree,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { formatHostPort } from "../../../lib/lang/host_port.ts";

/** A Talos node, with its machine configuration. */
export interface ConfiguredNode {
  readonly address: string;
  readonly config: string;
}

const DIAL_TIMEOUT_MS = 5_000;
const PAGE_TIMEOUT_MS = 60_000;
const MAX_PAGE_BYTES = 32 << 20;
const HOUR_MS = 3_600_000;

/** The way to an API server. */
export interface KubernetesAccess {
  readonly host: string;
  readonly port: number;
  readonly tls: TlsClientOptions;
  /** The path of the server's URL, without a final slash. */
  readonly prefix?: string;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Lists objects at the API server of a control plane. */
export function listerOfNode(node: ConfiguredNode): ListObjects {
  return Object.assign(
    async (path: string) => listCollection(await kubernetesAccessOf(node), path),
    {
      reduced: async <T>(collection: Collection<T>) =>
        listReduced(await kubernetesAccessOf(node), collection),
    },
  );
}

/** Issues a short-lived certificate for the API server of a control plane. */
export async function kubernetesAccessOf(
  { address, config }: ConfiguredNode,
): Promise<KubernetesAccess> {
  const { kubernetesCa: { crt, key } = {}, apiServerPort: port } = configFacts(
    parseDocuments(config),
  );
  if (crt === undefined || key === undefined) {
    throw new CodedError("failedPrecondition", `Node ${address} is no control plane`);
  }
  const validity = { nowMs: Date.now() - HOUR_MS, lifetimeMs: 2 * HOUR_MS };
  const client = await issueKubernetesAdminCertificate({ crt, key }, validity);
  const tls = { ca: crt, cert: client.crt, key: client.key, serverName: "kubernetes" };
  return { host: parseNodeAddress(address).host, port, tls };
}

/** Lists a collection. Throws `notFound` for an unknown kind. */
export function listCollection(access: KubernetesAccess, path: string): Promise<Tree[]> {
  return listReduced(access, { path, read: (object) => ({ ...object }) });
}

/** The same, holding only one page of whole objects at a time. */
export async function listReduced<T>(
  { host, port, tls, prefix = "", headers = {} }: KubernetesAccess,
  collection: Collection<T>,
): Promise<T[]> {
  const { path } = collection;
  using cleanup = new DisposableStack();
  const signal = AbortSignal.timeout(DIAL_TIMEOUT_MS);
  const socket = await dialTcp({ hostname: host, port, signal });
  const stream = await wrapTlsClient(socket, { ...tls, alpn: ["http/1.1"] });
  const connection = openHttpConnection(stream, formatHostPort({ host, port }));
  cleanup.defer(() => connection.close());
  let timer: ReturnType<typeof setTimeout> | undefined;
  cleanup.defer(() => clearTimeout(timer));

  const objects: T[] = [];
  let next = "";
  do {
    clearTimeout(timer);
    timer = setTimeout(() => connection.close(), PAGE_TIMEOUT_MS);
    const query = `limit=200${next && `&continue=${encodeURIComponent(next)}`}`;
    const target = `${prefix}${path}${path.includes("?") ? "&" : "?"}${query}`;
    const response = await connection.send({
      method: "GET",
      target,
      headers: { ...headers, "accept-encoding": "gzip" },
    });
    if (response.status !== 200) {
      throw new CodedError(
        response.status === 404 ? "notFound" : "unavailable",
        `The API server of ${host} answered ${response.status} for ${path.split("?")[0]}`,
      );
    }
    const { items, metadata } = parseTree(await readText(response, MAX_PAGE_BYTES));
    for (const each of reducePage(collection, asTrees(items))) objects.push(each);
    next = asText(valueAt(metadata, "continue"));
  } while (next !== "");
  return objects;
}
