// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the Talos nodes that Kubernetes knows. Cluster discovery can be off, and a node that cannot
 * reach the discovery service lists only itself.
 *
 * @module
 */

import { codeOf } from "../../../lib/base/errors.ts";
import { openHttpConnection, readText } from "../../../lib/rpc/http1/client.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { wrapTlsClient } from "../../../lib/rpc/stream/tls.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { issueKubernetesAdminCertificate } from "../../../talos/config/secrets/certificates.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";

/** A Node of Kubernetes. */
export interface KubernetesNode {
  readonly name: string;
  readonly addresses: readonly string[];
}

interface NodeList {
  readonly metadata?: { readonly continue?: string };
  readonly items?: readonly {
    readonly metadata: { readonly name: string };
    readonly status?: {
      readonly addresses?: readonly { readonly type: string; readonly address: string }[];
      readonly nodeInfo?: { readonly osImage?: string };
    };
  }[];
}

const DIAL_TIMEOUT_MS = 5_000;
const LIST_TIMEOUT_MS = 60_000;
const MAX_PAGE_BYTES = 32 << 20;
const HOUR_MS = 3_600_000;

function talosNodesOf({ items = [] }: NodeList): KubernetesNode[] {
  return items.filter(({ status }) => /talos|orchestra/i.test(status?.nodeInfo?.osImage ?? ""))
    .map(({ metadata: { name }, status }) => ({
      name,
      addresses: (status?.addresses ?? []).filter(({ type }) => type.endsWith("IP"))
        .map(({ address }) => address),
    }));
}

/** Asks the API server of a node. Returns `undefined` for a worker, and if it does not answer. */
export async function listKubernetesNodes(
  { address, config }: { readonly address: string; readonly config: string },
): Promise<KubernetesNode[] | undefined> {
  const { kubernetesCa: { crt, key } = {}, apiServerPort: port } = configFacts(
    parseDocuments(config),
  );
  if (crt === undefined || key === undefined) return undefined;
  const validity = { nowMs: Date.now() - HOUR_MS, lifetimeMs: 2 * HOUR_MS };
  const client = await issueKubernetesAdminCertificate({ crt, key }, validity);
  using cleanup = new DisposableStack();
  try {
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
    const nodes: KubernetesNode[] = [];
    let next = "";
    do {
      const target = `/api/v1/nodes?limit=200${next && `&continue=${encodeURIComponent(next)}`}`;
      const response = await connection.send({ method: "GET", target });
      if (response.status !== 200) return undefined;
      const page: NodeList = JSON.parse(await readText(response, MAX_PAGE_BYTES));
      nodes.push(...talosNodesOf(page));
      next = page.metadata?.continue ?? "";
    } while (next !== "");
    return nodes;
  } catch (error) {
    // A firewall may allow only the Talos API. The server lists the Nodes again before the unlock.
    if (codeOf(error) === undefined) throw error;
  }
}
