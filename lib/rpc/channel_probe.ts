// SPDX-License-Identifier: AGPL-3.0-or-later

/** The call with which a channel checks that its peer still answers. @module */

import type { RoundTrip } from "../base/round_trip.ts";
import { ClientCall } from "./grpc/client_call.ts";
import type { HeaderTemplate } from "./http2/hpack_encoder.ts";
import type { Session } from "./http2/session.ts";

interface Probe {
  readonly path: string;
  readonly request: Uint8Array;
  readonly timeoutMs: number;
  readonly closesOnTimeout: boolean;
  readonly roundTrip: RoundTrip | undefined;
}

/** Sends a probe call on a session. Returns false if no stream is free. */
export function sendProbe(session: Session, template: HeaderTemplate, probe: Probe): boolean {
  const { path, request, timeoutMs, closesOnTimeout, roundTrip } = probe;
  const startMs = performance.now();
  const call = new ClientCall(path, { timeoutMs }, {
    onMessage: () => roundTrip?.noteEcho(startMs),
    onEnd: (error) => {
      if (!closesOnTimeout || error?.code !== "deadlineExceeded") return;
      session.close(new Error(`The peer has not answered a probe in ${timeoutMs} ms`));
    },
  }, { roundTrip });
  const isOpen = call.open(session, template);
  if (isOpen) void call.send(request, true);
  else call.fail(undefined);
  return isOpen;
}
