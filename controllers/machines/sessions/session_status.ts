// SPDX-License-Identifier: AGPL-3.0-or-later

/** Publishes the connection state of each Talos API session as a TalosSessionStatus. @module */

import { defineCollector } from "../../../lib/cosi/collector.ts";
import type { Observation } from "../../../lib/cosi/observation.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import type { CallOptions, Plan } from "../../../lib/cosi/plan.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { TalosSession, TalosSessionStatus } from "../../../resources/talos/talos_session.ts";

/** The state of one session. */
export interface SessionHealth {
  /** The WireGuard key that identifies the boot that the session is connected to. */
  readonly boot: string;
  readonly connected: boolean;
  /** The machine proved that it belongs to its cluster; false for one in maintenance. */
  readonly isAuthenticated: boolean;
  /** The error of the last connection attempt; empty while connected. */
  readonly lastError: string;
  /** The machine refused the credentials. */
  readonly credentialsRefused: boolean;
  /** No attempt has succeeded since the server started, but the tunnel may still be coming up. */
  readonly reconnecting: boolean;
  /** The Go architecture name, for example `amd64`; empty until the machine has reported it. */
  readonly architecture: string;
}

/** Streams the changes of all sessions. */
export interface SessionHealthPort {
  observe(options: CallOptions): AsyncIterable<Observation<SessionHealth>>;
}

export function talosSessionStatusController(
  { sessions }: { readonly sessions: SessionHealthPort },
): Controller {
  return defineCollector({
    name: "talos.SessionStatusController",
    inputs: { session: one(TalosSession) },
    output: TalosSessionStatus,
    observe: (options) => sessions.observe(options),
    plan: (
      { value: { isAuthenticated, ...spec } },
      { session },
    ): Plan<typeof TalosSessionStatus> => ({
      kind: "write",
      spec,
      labels: isAuthenticated && session?.spec.cluster
        ? { [LABEL_CLUSTER]: session.spec.cluster }
        : {},
    }),
  });
}
