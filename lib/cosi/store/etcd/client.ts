// SPDX-License-Identifier: AGPL-3.0-or-later

/** An etcd v3 API client that fails over between members. @module */

import type { MessageInitShape, MessageShape } from "@bufbuild/protobuf";
import { CodedError, codeOf, formatError } from "../../../base/errors.ts";
import {
  type Event,
  KV,
  Lease,
  type LeaseGrantResponseSchema,
  type RangeRequestSchema,
  type RangeResponseSchema,
  type TxnRequestSchema,
  type TxnResponseSchema,
  Watch,
  type WatchCreateRequestSchema,
} from "../../../../proto/gen/etcd/etcd_pb.ts";
import { type Channel, createChannel } from "../../../rpc/channel.ts";
import { type Client, createClient } from "../../../rpc/client.ts";
import { dialTcp } from "../../../rpc/stream/tcp.ts";
import { normalizeKey, wrapTlsClient } from "../../../rpc/stream/tls.ts";
import { CertificateFiles, checkedPem, type Pem } from "../../../base/certificate_files.ts";
import type { Logger } from "../../../base/log.ts";

export interface EtcdClientOptions {
  /** Client URLs of the members, `http://host:port` or `https://host:port`. */
  readonly endpoints: readonly string[];
  /** The PEM files for members that are reached over TLS; the system's CAs by default. */
  readonly tls?: Pem | undefined;
  readonly log?: Logger | undefined;
}

/** The calls that the store makes. Each throws a `CodedError`: `unavailable` may be tried again. */
export interface EtcdClient {
  range(
    request: MessageInitShape<typeof RangeRequestSchema>,
  ): Promise<MessageShape<typeof RangeResponseSchema>>;
  /**
   * Runs a transaction. After `unavailable`, it is unknown whether the transaction was committed.
   */
  txn(
    request: MessageInitShape<typeof TxnRequestSchema>,
  ): Promise<MessageShape<typeof TxnResponseSchema>>;
  /**
   * Passes on the changes of a range until `onEvents` returns true or the signal aborts. Throws
   * `aborted` if etcd ends the watch, as it does when its start is compacted.
   */
  watch(
    request: MessageInitShape<typeof WatchCreateRequestSchema>,
    onEvents: (events: readonly Event[]) => boolean,
    signal: AbortSignal,
  ): Promise<void>;
  /** Discards the history before a revision. */
  compact(revision: bigint): Promise<void>;
  grantLease(ttlSeconds: number): Promise<MessageShape<typeof LeaseGrantResponseSchema>>;
  revokeLease(id: bigint): Promise<void>;
  /** Renews a lease. Returns its remaining seconds, or 0 if it has expired. */
  keepLease(id: bigint, timeoutMs: number): Promise<number>;
  close(): void;
}

/** A page of large resources exceeds the default limit, which is meant for untrusted peers. */
const MESSAGE_BYTES = 512 << 20;

/** Longer than an etcd leader election takes. */
const CALL_TIMEOUT_MS = 5_000;
const DIAL_TIMEOUT_MS = 2_000;

const QUOTA_EXCEEDED = "Cannot write to etcd: its database has exceeded the space quota. Free " +
  'space with "etcdctl compact REVISION" ("etcdctl endpoint status -w json" shows the revision), ' +
  'run "etcdctl defrag --cluster", then "etcdctl alarm disarm"';

function isQuotaError(error: unknown): boolean {
  // deno-lint-ignore batuta/no-message-matching -- etcd writes this text
  return codeOf(error) === "resourceExhausted" && formatError(error).includes("space exceeded");
}

interface Member {
  readonly channel: Channel;
  readonly kv: Client<typeof KV>;
  readonly lease: Client<typeof Lease>;
}

/** Creates a client that connects on the first call and switches members after a failure. */
export function createEtcdClient({ endpoints, tls = {}, log }: EtcdClientOptions): EtcdClient {
  const load = ({ key, ...texts }: Pem, previous?: Pem): Pem =>
    checkedPem({ ...texts, key: key && normalizeKey(key) }, previous);
  const files = new CertificateFiles(tls, load, log);
  const members = endpoints.map((endpoint) => connectMember(endpoint, files));
  let current = 0;
  const call = async <T>(run: (member: Member) => Promise<T>): Promise<T> => {
    const used = current;
    const member = members[used % members.length];
    if (member === undefined) {
      throw new CodedError(
        "invalidArgument",
        "etcd has no endpoints configured for the state store",
      );
    }
    try {
      return await run(member);
    } catch (error) {
      if (isQuotaError(error)) throw new CodedError("resourceExhausted", QUOTA_EXCEEDED);
      if (codeOf(error) !== "unavailable" && codeOf(error) !== "deadlineExceeded") throw error;
      // Several calls fail on one member; only the first failure may move on to the next member.
      if (current === used) current++;
      throw new CodedError(
        "unavailable",
        `Cannot reach etcd at ${member.channel.authority}`,
        { cause: error },
      );
    }
  };
  const options = { timeoutMs: CALL_TIMEOUT_MS };
  return {
    range: (request) => call(({ kv }) => kv.range(request, options)),
    txn: (request) => call(({ kv }) => kv.txn(request, options)),
    watch: (...args) => call(({ channel }) => watch(channel, ...args)),
    async compact(revision) {
      await call(({ kv }) => kv.compact({ revision }, options));
    },
    grantLease: (ttlSeconds) =>
      call(({ lease }) => lease.leaseGrant({ ttl: BigInt(ttlSeconds) }, options)),
    async revokeLease(id) {
      await call(({ lease }) => lease.leaseRevoke({ id }, options));
    },
    keepLease: (id, timeoutMs) =>
      call(async ({ lease }) => {
        const requests = (async function* () {
          yield { id };
        })();
        for await (const { ttl } of lease.leaseKeepAlive(requests, { timeoutMs })) {
          return Number(ttl);
        }
        throw new CodedError(
          "unavailable",
          "etcd did not answer the renewal of the lease that keeps this server the active server",
        );
      }),
    close: () => members.forEach(({ channel }) => channel.close()),
  };
}

async function watch(
  channel: Channel,
  ...[createRequest, onEvents, signal]: Parameters<EtcdClient["watch"]>
): Promise<void> {
  const ended = Promise.withResolvers<void>();
  const requests = (async function* () {
    yield { createRequest };
    await ended.promise;
  })();
  try {
    for await (const reply of createClient(Watch, channel).watch(requests, { signal })) {
      if (reply.canceled) {
        throw new CodedError("aborted", "etcd has cancelled the watch of the state");
      }
      if (onEvents(reply.events)) return;
    }
    throw new CodedError("unavailable", "etcd has closed the watch of the state");
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    ended.resolve();
  }
}

function connectMember(endpoint: string, files: CertificateFiles<Pem>): Member {
  const { hostname, port, protocol, host } = parseEndpoint(endpoint);
  const channel = createChannel({
    authority: host,
    scheme: protocol === "https:" ? "https" : "http",
    dialTimeoutMs: DIAL_TIMEOUT_MS,
    backoff: { initialMs: 50, maximumMs: 1_000 },
    limits: { maxMessageBytes: MESSAGE_BYTES },
    async dial(signal) {
      const stream = await dialTcp({ hostname, port, signal });
      if (protocol === "http:") return stream;
      const tls = files.current();
      const isAddress = /^[0-9.]+$|:/.test(hostname);
      return await wrapTlsClient(stream, {
        alpn: ["h2"],
        ...(isAddress ? { verifyAddress: hostname } : { serverName: hostname }),
        ...(tls.ca === undefined ? {} : { ca: tls.ca }),
        ...(tls.cert === undefined ? {} : { cert: tls.cert }),
        ...(tls.key === undefined ? {} : { key: tls.key }),
      });
    },
  });
  return { channel, kv: createClient(KV, channel), lease: createClient(Lease, channel) };
}

function parseEndpoint(
  endpoint: string,
): { hostname: string; port: number; protocol: string; host: string } {
  const url = URL.parse(endpoint);
  if (url === null || (url.protocol !== "http:" && url.protocol !== "https:")) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use etcd as the state store: the endpoint must be "http(s)://host:port": got "${endpoint}"`,
    );
  }
  const port = Number(url.port) || (url.protocol === "https:" ? 443 : 80);
  const hostname = url.hostname.replace(/^\[|\]$/g, "");
  return { hostname, port, protocol: url.protocol, host: url.host };
}
