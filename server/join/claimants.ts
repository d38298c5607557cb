// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records the refused machines that present a member's node token, and forgets those that have
 * stopped asking.
 *
 * They are stored on the Link, so that the guards hold across a server restart, and so that one
 * write replaces a member's hardware.
 *
 * @module
 */

import { create, equals } from "@bufbuild/protobuf";
import type { Clock } from "../../lib/base/clock.ts";
import type { Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { deferring } from "../../lib/cosi/state/write_outage.ts";
import { peekResource, replaceResource } from "../../lib/cosi/typed.ts";
import { JoinRefusal } from "../../resources/link/admission.ts";
import { ClaimantSchema } from "../../proto/gen/batuta/controller_state_pb.ts";
import { type Claimant, withHardwareUuid } from "../../resources/link/identity.ts";
import { Link } from "../../resources/link/link.ts";
import { JoinReason } from "../../resources/reasons/join.ts";
import type { JoinRefusals } from "./refusals.ts";

/**
 * A second machine with a member's node token counts as switched off after this time without a join
 * request. Talos repeats a refused request within 90 seconds.
 *
 * @limit Machines
 */
export const CLAIM_SILENCE_MS = 180_000;

/** Each boot of a claimant has another key. */
const MAX_CLAIMANTS = 8;
const CHECK_MS = 10_000;
const CODES: readonly string[] = [JoinReason.MachineCopied.code, JoinReason.MachineReturned.code];

/** The claimants of all Links. As a reconciler, it removes the silent ones and their refusals. */
export interface Claimants extends Reconciler {
  /** @throws CodedError `conflict` if the Link has changed. */
  record(link: Resource<typeof Link>, claimant: Claimant): Promise<void>;
}

/** Creates the record. Silence counts from this call at the earliest. */
export function createClaimants(
  { state, clock, refusals }: {
    readonly state: StateCore;
    readonly clock: Pick<Clock, "nowMs">;
    readonly refusals: Pick<JoinRefusals, "clear">;
  },
): Claimants {
  /** By machine and key: the time of the last request. */
  const heard = new Map<string, Map<string, number>>();
  const note = (id: string, claimants: readonly Claimant[], asking?: string) => {
    const times = new Map(claimants.map(({ publicKey: key }) => [
      key,
      (key === asking ? undefined : heard.get(id)?.get(key)) ?? clock.nowMs(),
    ]));
    heard.set(id, times);
    return times;
  };
  const store = async (link: Resource<typeof Link>, claimants: readonly Claimant[]) => {
    const spec = { ...link.spec, claimants: claimants.map((each) => create(ClaimantSchema, each)) };
    if (equals(Link.schema, spec, link.spec)) return;
    await replaceResource(deferring(state), Link, link, { spec });
  };
  return {
    name: "join.Claimants",
    watches: [[
      Link,
      ({ id }) => peekResource(state, Link, id)?.spec.claimants.length || heard.has(id) ? [id] : [],
    ]],
    record: async (link, claimant) => {
      const known: readonly Claimant[] = link.spec.claimants;
      const at = known.findIndex(({ publicKey }) => publicKey === claimant.publicKey);
      const claimants = at < 0
        ? [...known, claimant].slice(-MAX_CLAIMANTS)
        : known.with(at, claimant);
      note(link.metadata.id, claimants, claimant.publicKey);
      await store(link, claimants);
    },
    reconcile: async (id) => {
      const link = peekResource(state, Link, id);
      const known = link?.metadata.phase === "running" ? link.spec.claimants : [];
      if (link === undefined || known.length === 0) {
        if (CODES.includes(peekResource(state, JoinRefusal, id)?.spec.code ?? "")) {
          await refusals.clear(id);
        }
        return void heard.delete(id);
      }
      const times = note(id, known);
      const isAsking = ({ publicKey }: Claimant): boolean =>
        Math.abs(clock.nowMs() - (times.get(publicKey) ?? 0)) < CLAIM_SILENCE_MS;
      await store(link, known.filter(isAsking));
      return CHECK_MS;
    },
  };
}

/**
 * Makes the claimant with this UUID the Link's machine. Its next join request is admitted, unless the
 * previous machine answers by then.
 *
 * @throws CodedError `conflict` if the Link has changed.
 */
export async function acceptClaimant(
  state: StateCore,
  link: Resource<typeof Link>,
  uuid: string,
): Promise<void> {
  const claimants = link.spec.claimants.filter((claimant) => claimant.uuid !== uuid);
  await replaceResource(state, Link, link, {
    labels: withHardwareUuid(link.metadata, uuid),
    spec: { ...link.spec, claimants },
  });
}
