// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The main thread's part of the Kubernetes proxy. It decides about tokens, issues the client
 * certificates and writes the audit log for `data_path.ts`, which has no state and no CA key.
 *
 * @module
 */

import type { AuditLog } from "../../../access/audit/log.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { connectPort } from "../../../lib/base/port_calls.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import type { KubernetesCaller } from "../../../adapters/kubernetes/caller.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { FormerUrls } from "../../api/former_urls.ts";
import type { Admission } from "./admission.ts";
import type { ControlCalls, DataPathCalls, ListenOptions } from "./calls.ts";
import { decideTokens } from "./decisions.ts";
import { type Invalidation, startInvalidation } from "./invalidation.ts";

/** What the server knows about the control planes of its clusters. */
export interface ControlPlanes extends Pick<KubernetesCaller, "credentialsOf"> {
  findTarget(cluster: string): Promise<KubernetesTarget | undefined>;
  /** By endpoint, since when a control plane has been unhealthy or leaving its cluster. */
  readonly failing: ReadonlyMap<string, number>;
  /** Keeps the probes of a cluster frequent, because it has a client. */
  noteUse?(cluster: string): void;
}

export interface ControlOptions {
  /** Starts the data path on the other end of a port. Rejects when its thread has failed. */
  readonly runDataPath: (port: MessagePort) => Promise<unknown>;
  readonly listen: ListenOptions;
  readonly state: Pick<StateCore, "openKindWatch">;
  /** Authorizes a token by its ID, using the current permissions. */
  readonly admit: (tokenId: string) => Admission;
  readonly authorizer: Pick<Authorizer, "audit">;
  readonly audit: Pick<AuditLog, "flush"> | undefined;
  readonly formerUrls: FormerUrls;
  readonly planes: ControlPlanes;
  readonly log: Logger;
}

/** A proxy that listens. */
export interface RunningProxy {
  readonly port: number;
  /** Reads the certificate files again. */
  reload(): void;
  /** Resolves when all requests so far are recorded. */
  flush(): Promise<void>;
  /** Closes the port and all connections, and records the last requests. */
  close(): Promise<void>;
}

/** Starts the data path. Throws a `CodedError` if it cannot listen. */
export async function startProxyControl(options: ControlOptions): Promise<RunningProxy> {
  const stop = new AbortController();
  const invalidation = await startInvalidation(options.state, stop.signal);
  const { port1, port2 } = new MessageChannel();
  const path = connectPort<ControlCalls, DataPathCalls>(port1, callsOf(options, invalidation));
  options.runDataPath(port2).catch(path.close);
  // These calls fail only after the thread has ended, which the tunnel reports.
  const tell = (name: Exclude<keyof DataPathCalls, "listen">) => path.call(name).catch(() => {});
  const close = async (): Promise<void> => {
    await tell("stop");
    stop.abort();
    path.close(new CodedError("unavailable", "The Kubernetes proxy has stopped"));
  };
  try {
    const port = await path.call("listen", options.listen, invalidation.generation);
    return { port, reload: () => tell("reloadCertificate"), flush: () => tell("flush"), close };
  } catch (error) {
    await close();
    throw error;
  }
}

function callsOf(options: ControlOptions, { generation, track }: Invalidation): ControlCalls {
  const { admit, authorizer, audit, formerUrls, planes, log } = options;
  return {
    decide(tokenIds) {
      const decided = decideTokens(tokenIds, admit, { generation, nowMs: Date.now });
      track(decided);
      for (const each of decided.tokens.values()) {
        if ("cluster" in each) planes.noteUse?.(each.cluster);
      }
      return { ...decided, failing: planes.failing };
    },
    async findRoute(cluster) {
      const target = await planes.findTarget(cluster);
      return target &&
        { cluster, endpoints: target.endpoints, credentials: await planes.credentialsOf(target) };
    },
    record(events) {
      for (const { timeMs, remoteAddress, userAgent, host, principal, action } of events) {
        const metadata = new Metadata(["user-agent", userAgent]);
        authorizer.audit({ remoteAddress, metadata }, principal, action, timeMs);
        const url = formerUrls.urlOf(host);
        if (url && principal) formerUrls.record(url, principal, userAgent);
      }
      // The events have already waited for their batch.
      audit?.flush();
    },
    log: (level, message, fields) => log[level](message, fields),
  };
}
