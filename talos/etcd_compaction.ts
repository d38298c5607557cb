// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compacts a cluster's etcd. Talos has no call for that, so this connects to a member's client port
 * through the tunnel. A member does not listen there if its configuration names subnets for etcd.
 *
 * @module
 */

import { codeOf } from "../lib/base/errors.ts";
import type { Secret } from "../lib/base/redact.ts";
import { createChannel, createClient } from "../lib/rpc/client.ts";
import { wrapTlsClient } from "../lib/rpc/stream/tls.ts";
import { KV } from "../proto/gen/etcd/etcd_pb.ts";
import { issueCertificate } from "./config/secrets/pki.ts";
import type { TunnelDialer } from "./dial.ts";
import type { ClearedTarget } from "./target.ts";

/** The options of a compaction. */
export interface CompactOptions {
  /** The cluster's etcd CA, as PEM texts. */
  readonly ca: { readonly crt: string; readonly key: Secret };
  readonly signal: AbortSignal;
  readonly timeoutMs: number;
}

/** The call. */
export interface EtcdCompactionCalls {
  /**
   * Discards all revisions but the newest, on every member. It returns when the machine's own member
   * has finished, also if an earlier call has started that compaction.
   */
  etcdCompact(target: ClearedTarget, options: CompactOptions): Promise<"compacted" | "unchanged">;
}

/** The port of etcd's client API; fixed by Talos. */
export const ETCD_CLIENT_PORT = 2379;

/** The client certificate is valid for this long before and after the call. */
const CLOCK_SKEW_MS = 3_600_000;
const DIAL_MS = 10_000;

/** No such key exists, so reading it returns only the newest revision. */
const ABSENT_KEY = new Uint8Array([0]);

/** Creates the call. */
export function etcdCompactionCalls(net: TunnelDialer): EtcdCompactionCalls {
  return {
    etcdCompact: async ({ address }, { ca, ...options }) => {
      const { crt: cert, key } = await issueCertificate({ crt: ca.crt, key: ca.key.reveal() }, {
        commonName: "batuta",
        usages: ["digitalSignature"],
        extendedUsages: ["clientAuth"],
        notBeforeMs: Date.now() - CLOCK_SKEW_MS,
        lifetimeMs: 2 * CLOCK_SKEW_MS,
      });
      // Every member's certificate has this name. The tunnel identifies the machine.
      const tls = { ca: ca.crt, cert, key, serverName: "localhost" };
      const channel = createChannel({
        authority: `[${address}]:${ETCD_CLIENT_PORT}`,
        scheme: "https",
        dialTimeoutMs: DIAL_MS,
        dial: async (signal) =>
          await wrapTlsClient(await net.dial(address, ETCD_CLIENT_PORT, { signal }), tls),
      });
      try {
        const kv = createClient(KV, channel);
        const { header } = await kv.range({ key: ABSENT_KEY }, options);
        await kv.compact({ revision: header?.revision ?? 0n, physical: true }, options);
        return "compacted";
      } catch (error) {
        if (codeOf(error) === "outOfRange") return "unchanged";
        throw error;
      } finally {
        channel.close();
      }
    },
  };
}
