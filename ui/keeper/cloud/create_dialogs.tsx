// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialogs that create a provider and a profile. @module */

import { useState } from "react";
import { CodedError } from "../../../lib/base/errors.ts";
import { Select, TextArea, TextField } from "../../core/parts/form.tsx";
import type { Listing, Provider } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { RequestDialog } from "../parts/submit.tsx";

/** The error does not quote the text, which may be a secret. */
function parseJson(label: string, text: string): unknown {
  try {
    return text.trim() === "" ? undefined : JSON.parse(text);
  } catch {
    throw new CodedError(
      "invalidArgument",
      `${label} must be a JSON object, such as {"name": "value"}`,
    );
  }
}

/** Returns the texts of a form, and a function that binds a field to one of them. */
function useTexts<Key extends string>(initial: Record<Key, string>) {
  const [texts, setTexts] = useState(initial);
  const bind = (key: Key) => ({
    value: texts[key],
    onChange: (text: string) => setTexts({ ...texts, [key]: text }),
  });
  return [texts, bind] as const;
}

export function CreateProvider({ onClose }: { onClose(): void }) {
  const [texts, bind] = useTexts({ name: "", type: "", region: "", suffix: "", credentials: "" });
  const credentials = texts.credentials.trim();
  return (
    <RequestDialog
      title="Create provider"
      submit="Create"
      request={(client) =>
        client.send("POST", "/providers", {
          name: texts.name.trim(),
          type: texts.type.trim(),
          region: texts.region,
          fqdn_suffix: texts.suffix.trim() || undefined,
          ...credentials.startsWith("vault:")
            ? { credentials_ref: credentials }
            : { credentials: parseJson("Credentials", credentials) },
        })}
      onClose={onClose}
    >
      <TextField label="Name" required {...bind("name")} />
      <TextField
        label="Type"
        hint="The type of a cloud driver of the Keeper, such as aws"
        required
        {...bind("type")}
      />
      <TextField label="Region" required {...bind("region")} />
      <TextField label="FQDN suffix" hint="The domain of new machines" {...bind("suffix")} />
      <TextField
        label="Credentials"
        type="password"
        autoComplete="new-password"
        hint="A vault: reference, or a JSON object, which the Keeper stores in Vault"
        {...bind("credentials")}
      />
    </RequestDialog>
  );
}

export function CreateProfile({ onClose }: { onClose(): void }) {
  const [texts, bind] = useTexts({ name: "", provider: "", params: "", cloudInit: "" });
  const listing = useQuery<Listing<Provider>>("/providers?limit=1000", false).value;
  const providers = listing?.items.map(({ name }) => name) ?? [];
  const provider = texts.provider || providers[0] || "";
  return (
    <RequestDialog
      title="Create profile"
      submit="Create"
      disabled={provider === "" && "Create a provider first"}
      request={(client) =>
        client.send("POST", "/profiles", {
          name: texts.name.trim(),
          provider,
          params: parseJson("Parameters", texts.params),
          cloud_init: texts.cloudInit.trim() === "" ? undefined : texts.cloudInit,
        })}
      onClose={onClose}
    >
      <TextField label="Name" required {...bind("name")} />
      <Select label="Provider" options={providers} {...bind("provider")} value={provider} />
      <TextArea label="Parameters" hint="A JSON object for the driver" {...bind("params")} />
      <TextArea
        label="cloud-init"
        hint="Stored and shown as it is: include no secrets"
        {...bind("cloudInit")}
      />
    </RequestDialog>
  );
}
