// SPDX-License-Identifier: AGPL-3.0-or-later

/** Writes or deletes the opt-in to a Talos version, and waits for the offered versions. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, findResources, putResource, removeResource } from "../../lib/cosi/typed.ts";
import { talosOf } from "../../resources/talos/compatibility.ts";
import { isUnknownTalos } from "../../resources/talos/minors.ts";
import { TalosRelease } from "../../resources/talos/talos_release.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { waitFor } from "./wait.ts";

type Offers = readonly Resource<typeof OfferedTalosVersion>[];

const TIMEOUT_MS = 60_000;

/** Runs `talos-release offer`. */
export function offerTalos(word: string, options: ConnectOptions): Promise<void> {
  const id = idOf(word);
  return withState(options, async (state) => {
    await putResource(state, TalosRelease, { id, spec: {} });
    const offers = await waitForOffers(
      state,
      id,
      (offers) => offers.length > 0,
      `check that imageFactory.kubernetesVersions has a version that Talos ${id} supports`,
    );
    const note = isUnknownTalos(id) ? "It is untested with this Batuta" : "It needs no opt-in";
    console.log(`Talos ${id} is offered: ${namesOf(offers)}. ${note}.`);
  });
}

/** Runs `talos-release withdraw`. */
export function withdrawTalos(word: string, options: ConnectOptions): Promise<void> {
  const id = idOf(word);
  return withState(options, async (state) => {
    if (await findResource(state, TalosRelease, id) === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot withdraw Talos ${id}: no Admin has offered it; see "batuta ctl get talosreleases"`,
      );
    }
    await removeResource(state, TalosRelease, id);
    if (!isUnknownTalos(id)) {
      return console.log(`The opt-in is removed, but Talos ${id} needs none and stays offered`);
    }
    const needsOptIn = ({ spec }: Offers[number]) => spec.imageFactoryUrl !== "";
    const kept = await waitForOffers(
      state,
      id,
      (offers) => !offers.some(needsOptIn),
      "check the server's log",
    );
    const note = kept.length === 0
      ? ""
      : `; the server's configuration still offers ${namesOf(kept)}`;
    console.log(`Talos ${id} is withdrawn${note}`);
  });
}

function idOf(word: string): string {
  return word.trim().replace(/^v/i, "");
}

function namesOf(offers: Offers): string {
  return offers.map(({ metadata }) => metadata.id).join(", ");
}

async function waitForOffers(
  state: State,
  minor: string,
  isDone: (offers: Offers) => boolean,
  advice: string,
): Promise<Offers> {
  return await waitFor(state, {
    untilMs: Date.now() + TIMEOUT_MS,
    timeout: `The change is stored, but not in effect: ${advice}`,
    async isReached(state) {
      const all = await findResources(state, OfferedTalosVersion);
      const offers = all.filter((offer) => talosOf(offer).startsWith(`${minor}.`));
      return isDone(offers) && offers;
    },
  });
}
