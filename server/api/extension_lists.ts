// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fetches the system extensions of a Talos version from the image factory on demand, when a client
 * reads them. A server whose users never request them does not call the factory for this.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { TalosExtensions } from "../../resources/media/media.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";
import type { ImageFactory } from "./schematics.ts";

/** How long a response and a failure of the factory are cached, in ms. */
const FRESH_MS = 3_600_000;
const FAILED_MS = 5_000;

export interface ExtensionListsOptions {
  readonly state: StateCore;
  readonly factory: Pick<ImageFactory, "extensions">;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * A policy that makes such reads wait for the list. The stored list is used if the factory is
 * unreachable.
 */
export function withExtensionLists(
  policy: AccessPolicy,
  { state, factory, clock, signal }: ExtensionListsOptions,
): AccessPolicy {
  const asked = new Map<string, Promise<void>>();
  const untilMs = new Map<string, number>();
  const fetchList = async (id: string): Promise<void> => {
    untilMs.set(id, clock.nowMs() + FRESH_MS);
    try {
      const items = readItems(await factory.extensions(id, signal));
      await putResource(state, TalosExtensions, { id, spec: { items } });
    } catch (error) {
      untilMs.set(id, clock.nowMs() + FAILED_MS);
      if (peekResource(state, TalosExtensions, id) === undefined) throw error;
    }
  };
  return {
    ...policy,
    settle: (type, id) => {
      if (type !== TalosExtensions.type || id === undefined) return policy.settle?.(type, id);
      if (peekResource(state, OfferedTalosVersion, id) === undefined) return undefined;
      if (clock.nowMs() >= (untilMs.get(id) ?? 0)) asked.set(id, fetchList(id));
      return asked.get(id);
    },
  };
}

function readItems(text: string): Record<string, string>[] {
  try {
    return (JSON.parse(text) as Record<string, unknown>[] | null ?? []).map((item) => ({
      ...Object.fromEntries(
        ["name", "author", "description", "ref", "digest"].map((
          name,
        ) => [name, String(item[name] ?? "")]),
      ),
      version: String(item.ref ?? "").split(":").at(-1) ?? "",
    }));
  } catch (cause) {
    throw new CodedError(
      "unavailable",
      "The reply of the image factory is not a list of extensions",
      {
        cause,
      },
    );
  }
}
