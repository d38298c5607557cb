// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the services that only write resources have in common. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { sh } from "../../lib/base/shell.ts";
import type { AccessPolicy } from "../../lib/cosi/remote/access_policy.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, removeResource } from "../../lib/cosi/typed.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import { untilFound } from "../api/following.ts";

/** Returns a resource that a request names. */
export function getNamed<T extends ResourceType>(
  state: StateCore,
  type: T,
  id: string,
): Resource<T> {
  const found = peekResource(state, type, id);
  if (found !== undefined) return found;
  const [noun, shown] = [type.display.displayType, JSON.stringify(id.slice(0, 64))];
  throw new CodedError(
    "notFound",
    `There is no ${noun} ${shown}; see "${sh`batuta ctl get ${noun}`}"`,
  );
}

/** Deletes a resource as the caller, and waits until it is gone. `onStart` runs before the wait. */
export async function removeNamed(
  { state, policy, caller }: { state: StateCore; policy: AccessPolicy; caller: CallContext },
  type: ResourceType,
  id: string,
  onStart?: () => void,
): Promise<void> {
  const { metadata } = getNamed(state, type, id);
  policy.check("destroy", metadata, caller);
  const record = policy.record?.("destroy", metadata, caller);
  await removeResource(state, type, id);
  record?.();
  onStart?.();
  const isGone = () => state.peek(metadata)?.metadata.phase !== "tearingDown";
  await untilFound(state, type, caller.signal, isGone);
}
