// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Remembers the form that started a check, for the browser's Back button. Its address gets an ID,
 * and its values stay in memory, because they may have secrets.
 *
 * @module
 */

import { useParam } from "../../core/hooks/shell.ts";
import type { Client } from "../api/client.ts";
import { useClient } from "../api/session.ts";
import type { Drafts } from "../input/typed_input.ts";

interface CheckedForm {
  readonly drafts: Drafts;
  readonly options: Readonly<Record<string, string>>;
  readonly skipsOffline: boolean;
}

const FORMS = new WeakMap<Client, Map<string, CheckedForm>>();

/** Returns the form of this address, and a function that stores it under the ID of its check. */
export function useCheckedForm(): [
  CheckedForm | undefined,
  (check: string, form: CheckedForm) => void,
] {
  const client = useClient();
  const [id, setId] = useParam("checked");
  return [FORMS.get(client)?.get(id), (check, form) => {
    FORMS.set(client, new Map(FORMS.get(client)).set(check, form));
    setId(check);
  }];
}
