// SPDX-License-Identifier: AGPL-3.0-or-later

/** The dialog that adds a git source, or replaces its settings and credentials. @module */

import { useState } from "react";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { ServiceAccountStatus } from "../../../resources/auth/accounts.ts";
import type { Api } from "../../core/connection/api.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Checkbox, Form, Select, TextArea, TextField } from "../../core/parts/form.tsx";
import { Code } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { parseDurationField } from "../cluster/duration_field.ts";
import { type Bind, useFields } from "../parts/fields.ts";
import {
  canKeepCredentials,
  type Fields,
  fieldsOf,
  isSsh,
  mergedRequestOf,
  requestOf,
  type SourceRequest,
  urlErrorOf,
} from "./source_fields.ts";
import { planSource } from "./source_proposals.ts";
import { type Source, sourceOf } from "./source_state.ts";

function planOf(api: Api, request: SourceRequest): Promise<Plan> {
  const add = async (api: Api) => {
    const { webhookUrl, webhookSecret } = await api.client(GitSourceService).add(request);
    return webhookSecret && (
      <Notice title="Enter these as a push webhook at your git host. The secret is shown only once.">
        <Code label="Webhook URL" text={webhookUrl} />
        <Code label="Webhook secret" text={webhookSecret} />
      </Notice>
    );
  };
  return planSource(api, request, call(`Store git source ${request.name}, and start a sync`, add));
}

async function planEdit(
  api: Api,
  name: string,
  opened: Fields,
  edited: Fields,
  hasAccounts: boolean,
): Promise<Plan> {
  const { sources } = await api.client(GitSourceService).list({});
  const current = sources.map(sourceOf).find((each) => each.name === name);
  if (!current) return { steps: [], problems: [`${name} was deleted by another user`] };
  const { request, problems } = mergedRequestOf(opened, edited, current, hasAccounts);
  // A request with conflicts could send credentials to another server.
  return problems.length > 0 ? { steps: [], problems } : await planOf(api, request);
}

function CredentialFields({ fields, bind }: { fields: Fields; bind: Bind<Fields> }) {
  return isSsh(fields)
    ? (
      <TextArea
        label="SSH private key"
        isSecret
        {...bind("sshPrivateKey")}
        hint="A deploy key without a passphrase. It cannot be read back."
      />
    )
    : (
      <div className="fields">
        <TextField label="User name" placeholder="git" {...bind("username")} />
        <TextField
          label="Token or password"
          type="password"
          {...bind("password")}
          hint="Empty for a public repository. It cannot be read back."
        />
      </div>
    );
}

const HOST_KEYS = {
  label: "Host keys",
  hint: "Output of ssh-keyscan, or SHA256 fingerprints. If empty, the first key is trusted.",
};
const CA = { label: "CA certificates", hint: "PEM. Only for a git server with a private CA." };

const STRATEGIES = [
  { value: "", label: "The server's default" },
  { value: "staged", label: "A canary, then waves" },
  { value: "immediate", label: "All clusters at once" },
];

interface SourceDialogProps {
  readonly source?: Source | undefined;
  onClose(): void;
  onDone(name: string): void;
}

/** Without `source`, adds one. */
export function SourceDialog({ source, onClose, onDone }: SourceDialogProps) {
  const propose = usePropose();
  const hasAccounts = usePermissions().identity !== "anonymous";
  const accounts = useResources(ServiceAccountStatus).value ?? [];
  const [opened] = useState(() => fieldsOf(source, hasAccounts));
  const [fields, bind] = useFields(opened);
  const { error } = parseDurationField(fields.interval);
  const request = requestOf(fields, source, opened);
  const preview = () =>
    propose({
      title: `${source ? "Change" : "Add"} git source ${request.name}`,
      verb: source ? "Apply" : "Add",
      plan: (api) =>
        source ? planEdit(api, source.name, opened, fields, hasAccounts) : planOf(api, request),
      onDone: () => onDone(request.name),
    });
  return (
    <Dialog
      title={source ? `Git source ${source.name}` : "Add a git source"}
      onClose={onClose}
      wide
    >
      <Form onSubmit={preview} needs="Admin" disabled={urlErrorOf(fields) || error}>
        <TextField
          label="Repository URL"
          required
          placeholder="https://git.example.com/infra/fleet.git or git@git.example.com:infra/fleet.git"
          {...bind("url")}
          error={urlErrorOf(fields)}
        />
        <div className="fields">
          {!source && <TextField label="Name" required placeholder="fleet" {...bind("name")} />}
          <TextField label="Branch, tag or commit" placeholder="Default branch" {...bind("ref")} />
          <TextField label="Path" placeholder="Whole repository" {...bind("path")} />
          <TextField label="Poll interval" {...bind("interval")} error={error} />
          {hasAccounts && (
            <TextField
              label="Account"
              required
              suggestions={accounts.map(({ metadata }) => metadata.id.replace(/@.*/, ""))}
              {...bind("account")}
              hint="The service account whose permissions the syncs have."
            />
          )}
        </div>
        <div className="fields">
          <TextField label="Include" placeholder="All YAML files" {...bind("include")} />
          <TextField
            label="Exclude"
            {...bind("exclude")}
            hint="Comma-separated patterns as in .gitignore, relative to the path."
          />
          <Select label="Newer versions" options={STRATEGIES} {...bind("strategy")} />
        </div>
        {source && (canKeepCredentials(fields, opened)
          ? (
            <Checkbox
              label="Keep the stored credentials"
              {...bind("keepCredentials")}
            />
          )
          : <Notice tone="changing">For another URL or CA, enter the credentials again.</Notice>)}
        {!request.keepCredentials && <CredentialFields fields={fields} bind={bind} />}
        <TextArea
          rows={2}
          {...isSsh(fields) ? HOST_KEYS : CA}
          {...bind(isSsh(fields) ? "hostKeys" : "ca")}
        />
        <TextField
          label="Age key for SOPS files"
          type="password"
          {...bind("ageKey")}
          hint="Optional. It cannot be read back, and is kept with the stored credentials."
        />
        <Checkbox label="Sync on every push, with a webhook" {...bind("webhook")} />
        <Checkbox
          label="Delete clusters and wipe machines without a confirmation"
          {...bind("allowDestructive")}
        />
      </Form>
    </Dialog>
  );
}
