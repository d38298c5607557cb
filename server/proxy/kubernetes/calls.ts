// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls between the Kubernetes proxy's data path and the main thread. @module */

import type { LogFields, Logger } from "../../../lib/base/log.ts";
import type { TlsListenerOptions } from "../../../lib/rpc/stream/tls_listener.ts";
import type { RequestEvent } from "./audit_events.ts";
import type { Decided } from "./decisions.ts";
import type { ClusterRoute } from "./upstreams.ts";

/** The settings of the proxy's port. */
export interface ListenOptions
  extends Pick<TlsListenerOptions, "hostname" | "port" | "certFile" | "keyFile"> {
  readonly maxRequests: number;
}

/** What the main thread calls. */
export interface DataPathCalls {
  /** Starts serving, and returns the port number. For the generation, see `decisions.ts`. */
  listen(options: ListenOptions, generation: Int32Array): number;
  reloadCertificate(): void;
  /** Passes the buffered events to `record`, before the reply. */
  flush(): void;
  /** Closes the port and all connections, and flushes. */
  stop(): Promise<void>;
}

/** What the data path calls. */
export interface ControlCalls {
  /** Also returns since when each unhealthy control plane has failed its probes. */
  decide(tokenIds: readonly string[]): Decided & { readonly failing: ReadonlyMap<string, number> };
  findRoute(cluster: string): Promise<ClusterRoute | undefined>;
  record(events: readonly RequestEvent[]): void;
  log(level: keyof Logger, message: string, fields: LogFields): void;
}
