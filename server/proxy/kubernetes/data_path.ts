// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the Kubernetes proxy in the tunnel's thread, as `control.ts` directs. @module */

import { systemClock as clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { connectPort, type PortCalls } from "../../../lib/base/port_calls.ts";
import { connectToCluster, type KubernetesDialer } from "../../../adapters/kubernetes/caller.ts";
import { listenTls, type TlsListener } from "../../../lib/rpc/stream/tls_listener.ts";
import type { RequestEvent } from "./audit_events.ts";
import type { ControlCalls, DataPathCalls } from "./calls.ts";
import { Decisions } from "./decisions.ts";
import { serveKubernetesProxy } from "./proxy.ts";

/** Audit events are sent when there are this many, or when the first is this old. */
const BATCH = { events: 128, ms: 250 };

/** Answers the main thread's calls on a port. */
export function runDataPath(port: MessagePort, net: KubernetesDialer): void {
  const stop = new AbortController();
  const events: RequestEvent[] = [];
  let timer: ReturnType<typeof setTimeout> | undefined;
  let failing: ReadonlyMap<string, number> = new Map();
  let listener: TlsListener | undefined;
  let serving: Promise<void> | undefined;
  const flush = (): void => {
    clearTimeout(timer);
    if (events.length === 0) return;
    control.call("record", events.splice(0))
      .catch((error) => log.error("kubernetes proxy lost audit events", { error }));
  };
  const record = (event: RequestEvent): void => {
    if (events.push(event) === 1) timer = setTimeout(flush, BATCH.ms);
    else if (events.length >= BATCH.events) flush();
  };
  const decide = async (tokenIds: readonly string[]) => {
    const decided = await control.call("decide", tokenIds);
    failing = decided.failing;
    return decided;
  };
  const control: PortCalls<ControlCalls> = connectPort<DataPathCalls, ControlCalls>(port, {
    listen({ maxRequests, ...address }, generation) {
      listener = listenTls({ ...address, alpn: ["http/1.1"], log });
      serving = serveKubernetesProxy(listener, {
        decisions: new Decisions({ decide, generation, nowMs: clock.nowMs }),
        record,
        planes: {
          findRoute: (cluster) => control.call("findRoute", cluster),
          connect: (route, options) => connectToCluster(net, route, route.credentials, options),
          failingSinceMs: (endpoint) => failing.get(endpoint),
        },
        maxRequests,
        clock,
        log,
        signal: stop.signal,
      });
      return listener.port;
    },
    reloadCertificate: () => listener?.reload(),
    flush,
    async stop() {
      stop.abort();
      await serving;
      flush();
    },
  });
  const log = loggerOf(control);
}

function loggerOf(control: PortCalls<ControlCalls>): Logger {
  const at = (level: keyof Logger): Logger["info"] => (message, { error, ...rest } = {}) => {
    const fields = error === undefined ? rest : { ...rest, error: formatError(error) };
    control.call("log", level, message, fields).catch(() => {});
  };
  return { debug: at("debug"), info: at("info"), warn: at("warn"), error: at("error") };
}
