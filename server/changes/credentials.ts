// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the credentials that older API methods and older states have inline. @module */

import type { State } from "../../cosi/state/state.ts";
import { findResource, putResource } from "../../cosi/typed.ts";
import { ConfigSecret, previousValuesAfter } from "../../resources/config/config_secret.ts";
import { credentialId } from "../../resources/config/credentials.ts";

/** Gives the credential of a URL's origin this value, unless it has the value already. */
export async function putCredential(
  state: State,
  url: string,
  name: string,
  value: string,
): Promise<void> {
  const id = credentialId(url, name);
  const stored = await findResource(state, ConfigSecret, id);
  if (stored?.spec.value === value) return;
  const spec = { value, previousValues: previousValuesAfter(stored) };
  await putResource(state, ConfigSecret, { id, spec });
}
