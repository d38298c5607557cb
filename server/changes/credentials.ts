// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the users of credentials, and keeps those that the server stores for one resource. @module */

import { generatedPrefixOf } from "./inline_notification_target.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import {
  findResource,
  listResources,
  putResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import {
  ConfigSecret,
  previousValuesAfter,
  secretNameOf,
} from "../../resources/config/config_secret.ts";
import { credentialId, originOf, plainCa } from "../../resources/config/credentials.ts";
import { credentialIdsOf, GitSource } from "../../resources/git_sources/git_source.ts";
import { NotificationTarget } from "../../resources/notifications/notifications.ts";
import { secretIdsOf } from "../../resources/notifications/settings.ts";
import { hasChanged } from "../../resources/rules.ts";
import { secretPrefixOf } from "./inline_git_source.ts";

/** The git sources and notification targets that name a credential. */
export function usersOfCredential(state: StateView, id: string) {
  return [
    ...listResources(state, GitSource).filter(({ spec }) => credentialIdsOf(spec).includes(id)),
    ...listResources(state, NotificationTarget).filter(({ spec }) =>
      secretIdsOf(spec).includes(id)
    ),
  ].filter(({ metadata }) => metadata.phase === "running");
}

/**
 * The spec of a secret with this value, for users with these CAs; `undefined` if it is stored so.
 * Earlier values were not set for a new CA, so they cannot be restored under it.
 */
export function nextSecretSpec(
  stored: Resource<typeof ConfigSecret> | undefined,
  value: string,
  given: readonly string[],
) {
  const cas = [...new Set(given.map(plainCa))].filter(Boolean).sort();
  if (stored?.spec.value === value && !hasChanged(stored.spec.cas, cas)) return undefined;
  const hasNewCa = cas.some((ca) => !stored?.spec.cas.includes(ca));
  return { value, cas, previousValues: hasNewCa ? [] : previousValuesAfter(stored) };
}

/** Stores a credential for the URL and the CA of a resource. */
export async function putCredential(
  state: State,
  { url, ca = "" }: { readonly url: string; readonly ca?: string },
  name: string,
  value: string,
): Promise<void> {
  const id = credentialId(url, name);
  const spec = nextSecretSpec(await findResource(state, ConfigSecret, id), value, [ca]);
  if (spec !== undefined) await putResource(state, ConfigSecret, { id, spec });
}

/** Deletes the credentials that `add` stored for a source or target, unless they are still used. */
export async function removeGeneratedCredentials(
  state: State & StateView,
  type: typeof GitSource | typeof NotificationTarget,
  name: string,
): Promise<void> {
  const prefix = type === GitSource ? secretPrefixOf(name) : generatedPrefixOf(name);
  for (const { metadata } of listResources(state, ConfigSecret)) {
    const isOwn = originOf(metadata.id) && secretNameOf(metadata).startsWith(prefix);
    if (isOwn && usersOfCredential(state, metadata.id).length === 0) {
      await removeResource(state, ConfigSecret, metadata.id);
    }
  }
}
