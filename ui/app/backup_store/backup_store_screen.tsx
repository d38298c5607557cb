// SPDX-License-Identifier: AGPL-3.0-or-later

/** The "Backup store" page: where etcd backups go, and the form for an S3 bucket. @module */

import { useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  EtcdBackupS3Config,
  EtcdBackupStoreStatus,
  S3_CONFIG_ID,
} from "../../../resources/backup/backup_store.ts";
import type { Api } from "../../core/connection/api.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Form, TextField } from "../../core/parts/form.tsx";
import { Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Text } from "../../core/parts/text.tsx";
import { write } from "../../core/preview/apply.ts";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan, Proposal } from "../../core/preview/proposal.ts";
import { call, creation, removal, update } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { ClusterBackups } from "./cluster_backups.tsx";
import { describeConflicts, mergeEdits } from "../../core/preview/merge.ts";

type Stored = Resource<typeof EtcdBackupS3Config>;

const NO_CREDENTIALS = { accessKeyId: "", secretAccessKey: "", sessionToken: "" };

type Fields = Record<"bucket" | "region" | "endpoint" | keyof typeof NO_CREDENTIALS, string>;

const OLD_BACKUPS =
  "Existing backups stay in the old bucket, and cannot be restored until it is the store again.";

/** An empty field keeps its stored value. A session token is valid only with its own key. */
function credentialsOf(
  stored: Stored | undefined,
  typed: typeof NO_CREDENTIALS,
): typeof NO_CREDENTIALS {
  const before = stored?.spec ?? NO_CREDENTIALS;
  const hasNewKey = typed.accessKeyId + typed.secretAccessKey !== "";
  return {
    accessKeyId: typed.accessKeyId || before.accessKeyId,
    secretAccessKey: typed.secretAccessKey || before.secretAccessKey,
    sessionToken: typed.sessionToken || (hasNewKey ? "" : before.sessionToken),
  };
}

function fieldsOf(stored: Stored | undefined): Fields {
  const { bucket = "", region = "", endpoint = "" } = stored?.spec ?? {};
  return { bucket, region, endpoint, ...NO_CREDENTIALS };
}

/** A call and not a write, because the preview of a write would show the credentials. */
async function planBucket(
  api: Api,
  opened: Stored | undefined,
  typed: Partial<Fields>,
): Promise<Plan> {
  const stored = await api.find(EtcdBackupS3Config, S3_CONFIG_ID);
  const specOf = (from: Stored | undefined) => ({
    ...fieldsOf(from),
    ...credentialsOf(from, NO_CREDENTIALS),
  });
  const fields = { ...fieldsOf(opened), ...typed };
  const edited = {
    bucket: fields.bucket.trim(),
    region: fields.region.trim(),
    endpoint: fields.endpoint.trim(),
    ...credentialsOf(opened, fields),
  };
  const { value: spec, conflicts } = mergeEdits(specOf(opened), edited, specOf(stored));
  const keeps = stored !== undefined &&
    fields.accessKeyId + fields.secretAccessKey + fields.sessionToken === "";
  // Credentials go only to the endpoint that the user has typed them for.
  const isMisdirected = !keeps && spec.endpoint !== edited.endpoint;
  const step = stored
    ? update(EtcdBackupS3Config, stored, { spec })
    : creation(EtcdBackupS3Config, S3_CONFIG_ID, { spec });
  const moves = stored &&
    (stored.spec.bucket !== spec.bucket || stored.spec.endpoint !== spec.endpoint);
  return {
    steps: [call(`Store etcd backups in the bucket ${spec.bucket}`, (api) => write(api, step))],
    problems: opened && !stored
      ? ["Another user has removed the bucket."]
      : describeConflicts({ conflicts: [...conflicts, ...isMisdirected ? ["endpoint"] : []] }),
    notes: [
      "The server first writes a test object, and saves nothing if that fails.",
      keeps
        ? "The stored credentials are kept."
        : "Admins can reveal the credentials under Resources.",
      ...moves ? [OLD_BACKUPS] : [],
    ],
  };
}

function bucketRemoval(stored: Stored): Proposal {
  const text = `Forget the bucket ${stored.spec.bucket} and its credentials`;
  return {
    title: "Remove the backup store",
    verb: "Remove",
    plan: () => ({
      steps: [call(text, (api) => write(api, removal(EtcdBackupS3Config, stored)))],
      notes: ["Backups stop, unless the server has a backup folder.", OLD_BACKUPS],
      command: ctl("delete", EtcdBackupS3Config.type, S3_CONFIG_ID),
    }),
  };
}

function BucketCard({ stored }: { readonly stored: Stored | undefined }) {
  const propose = usePropose();
  // The form follows the stored bucket until the user begins to type.
  const [draft, setDraft] = useState<{ opened: Stored | undefined; typed: Partial<Fields> }>();
  const { opened, typed } = draft ?? { opened: stored, typed: {} };
  const fields = { ...fieldsOf(opened), ...typed };
  const bind = (key: keyof Fields) => ({
    value: fields[key],
    onChange: (text: string) => setDraft({ opened, typed: { ...typed, [key]: text } }),
  });
  const discard = (): void => setDraft(undefined);
  const preview = (): void =>
    propose({
      title: "Set the backup store",
      verb: "Test and save",
      plan: (api) => planBucket(api, opened, typed),
      onApplied: discard,
    });
  const secret = stored ? { placeholder: "Stored; enter to replace" } : { required: true };
  const remove: Action[] = stored
    ? [{ label: "Remove", needs: "Admin", run: () => propose(bucketRemoval(stored)) }]
    : [];
  return (
    <Card
      title="S3 bucket"
      actions={[...draft ? [{ label: "Discard changes", run: discard }] : [], ...remove]}
    >
      <Form
        needs="Admin"
        disabled={stored && !draft && "No changes to apply"}
        onSubmit={preview}
      >
        <div className="fields">
          <TextField label="Bucket" required placeholder="etcd-backups" {...bind("bucket")} />
          <TextField label="Region" placeholder="eu-west-1" {...bind("region")} />
          <TextField
            label="Endpoint"
            placeholder="https://s3.example.org"
            hint="Empty for AWS."
            {...bind("endpoint")}
          />
        </div>
        <div className="fields">
          <TextField label="Access key ID" {...secret} {...bind("accessKeyId")} />
          <TextField
            label="Secret access key"
            type="password"
            {...secret}
            {...bind("secretAccessKey")}
          />
          <TextField
            label="Session token"
            type="password"
            hint="Only for temporary credentials."
            {...bind("sessionToken")}
          />
        </div>
      </Form>
    </Card>
  );
}

function Bucket() {
  const remote = mapRemote(useResources(EtcdBackupS3Config), ([stored]) => ({ stored }));
  const help = (
    <Card title="Good to know" help="clusters/etcd-backups#choose-a-backup-location">
      <ul className="sentences">
        <li>The key needs permission to list, read, write and delete.</li>
        <li>Backups are encrypted before they leave the server.</li>
        <li>Each cluster has its own schedule, on its Backups tab.</li>
      </ul>
    </Card>
  );
  return (
    <Load of={remote} what="the bucket" needs="Admin">
      {({ stored }) => (
        <Columns aside={help}>
          <BucketCard stored={stored} />
        </Columns>
      )}
    </Load>
  );
}

/** Renders the "Backup store" page. */
export function BackupStoreScreen() {
  const remote = mapRemote(useResources(EtcdBackupStoreStatus), ([status]) => ({
    kind: status?.spec.configurationName ?? "disabled",
    error: status?.spec.configurationError,
  }));
  const { kind, error } = remote.value ?? {};
  const badge = kind === "disabled"
    ? <Badge tone="offline" pill>not configured</Badge>
    : kind && (
      <Badge tone={error ? "attention" : "running"} pill>{error ? "failing" : "working"}</Badge>
    );
  return (
    <Page
      title="Backup store"
      summary="Where the etcd backups of all clusters are kept"
      badge={badge}
    >
      {error && kind !== "disabled" && (
        <Notice tone="attention" title="Backups are unavailable">
          <Text value={error} />
        </Notice>
      )}
      {kind === "local" && (
        <Notice tone="changing">
          Backups go to a directory on the server until you set a bucket.
        </Notice>
      )}
      <Load of={remote} what="the backup store">
        {() => <Bucket />}
      </Load>
      <ClusterBackups isStoreFailing={Boolean(error)} />
    </Page>
  );
}
