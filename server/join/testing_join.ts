// SPDX-License-Identifier: AGPL-3.0-or-later

/** A join port on a state in memory, with scripted probes and inspections. @module */

import { LoadLevel } from "../../lib/base/overload.ts";
import { systemClock } from "../../lib/base/clock.ts";
import type { MachineId } from "../../lib/base/ids.ts";
import { silentLogger } from "../../lib/base/log.ts";
import { Secret } from "../../lib/base/redact.ts";
import { openState, type StateCore } from "../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { secureRandom } from "../../link/addresses.ts";
import type { JoinPort, JoinRequest } from "../../link/provision/provision.ts";
import { JoinToken } from "../../resources/link/join_token.ts";
import { LinkStatus } from "../../resources/link/link.ts";
import type { Address } from "./address.ts";
import { createJoinPort } from "./join.ts";
import type { InspectionResult } from "./quarantine.ts";
import { createJoinRefusals } from "./refusals.ts";
import { putResource } from "../../lib/cosi/typed.ts";

export const ID = "1d4f0c6e-0000-4000-8000-000000000001" as MachineId;

export interface Fixture extends AsyncDisposable {
  readonly state: StateCore;
  readonly port: JoinPort;
  readonly counted: string[];
  silentMs: number;
  /** Whether the registered machine responds to probes. */
  isAlive: boolean;
  /** Ends the inspection of an unverified machine. */
  readonly show: (publicKey: string, seen: InspectionResult) => void;
  readonly dismissed: string[];
  readonly audited: unknown[];
}

export async function startFixture(
  store = openMemoryStore(),
  load = new LoadLevel(),
): Promise<Fixture> {
  const state = await openState({ store });
  await putResource(state, JoinToken, { id: "join", spec: {} });
  const counted: string[] = [];
  const visits = new Map<
    string,
    { address: Address; seen?: InspectionResult; onSeen: () => void }
  >();
  const fixture: Fixture = {
    state,
    counted,
    silentMs: 0,
    isAlive: true,
    dismissed: [],
    audited: [],
    show: (publicKey, seen) => {
      const visit = visits.get(publicKey);
      if (visit === undefined) throw new Error(`Nobody looks at ${publicKey}`);
      visit.seen = seen;
      visit.onSeen();
    },
    port: createJoinPort({
      state,
      monitor: {
        expect: () => {},
        silentMs: () => fixture.silentMs,
        run: () => Promise.resolve(),
      },
      rules: { reclaimAfterMs: 600_000, strict: false },
      serverPublicKey: "server-key",
      serverEndpoints: ["192.0.2.1:50180"],
      metrics: {
        countAdmission: (verdict) => counted.push(verdict),
        countRefusal: (reason) => counted.push(reason),
        countPersistenceMark: () => counted.push("mark"),
      },
      refusals: createJoinRefusals(state, systemClock),
      audit: (address, { type, details }) => fixture.audited.push([address, type, details]),
      answers: () => Promise.resolve(fixture.isAlive),
      quarantine: {
        visit: ({ publicKey, newAddress, onSeen }) => {
          const visit = visits.get(publicKey) ?? { address: newAddress(), onSeen };
          visits.set(publicKey, visit);
          return Promise.resolve({ address: visit.address, seen: visit.seen });
        },
        find: (publicKey) => visits.get(publicKey)?.address,
        endpointOf: (publicKey) => Promise.resolve(visits.has(publicKey) ? "198.51.100.7:5" : ""),
        rename: () => Promise.resolve(),
        hasEndpoint: () => false,
        machineAt: () => undefined,
        release: (publicKey) => void visits.delete(publicKey),
        dismiss: (publicKey) => Promise.resolve(void fixture.dismissed.push(publicKey)),
      },
      load,
      clock: systemClock,
      random: secureRandom,
      log: silentLogger,
    }),
    [Symbol.asyncDispose]: () => state.close(),
  };
  return fixture;
}

/** Joins, with a controller that programs the peer at once. */
export async function join(fixture: Fixture, publicKey: string, more: Partial<JoinRequest> = {}) {
  const { signal } = new AbortController();
  await putResource(fixture.state, LinkStatus, { id: ID, spec: { nodePublicKey: publicKey } });
  return await fixture.port.join({ ...requestOf(publicKey), ...more }, { signal });
}

export function requestOf(publicKey: string): JoinRequest {
  return {
    machineId: ID,
    publicKey,
    joinToken: new Secret("join"),
    nodeToken: new Secret(""),
    talosVersion: "v1.12.0",
    overGrpc: false,
    remoteAddress: "198.51.100.7",
  };
}
