// SPDX-License-Identifier: AGPL-3.0-or-later

/** The form that plans a staged upgrade. @module */

import { create } from "@bufbuild/protobuf";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { StagedUpgradeSettingsSchema } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { splitWaves } from "../../../resources/staged_upgrades/summary.ts";
import { newestFirst } from "../../../resources/talos/default_versions.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Dialog } from "../../core/parts/dialog.tsx";
import {
  Checkbox,
  Form,
  NumberField,
  Select,
  TextArea,
  TextField,
} from "../../core/parts/form.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import { parseDurationField } from "../cluster/duration_field.ts";
import { type Bind, useFields } from "../parts/fields.ts";
import { upgradeStart } from "./upgrade_proposals.ts";

const DEFAULTS = {
  ...{ scope: "all", selector: "", names: "", talos: "", kubernetes: "" },
  ...{ name: "", canary: "", waves: "", soak: "10m" },
  ...{ kind: "versions", patch: "", set: "", weight: 500, text: "", approval: "" },
  ...{ concurrency: 1, maxFailures: 0, allManifests: false },
};
const SCOPES = [
  { value: "all", label: "All clusters" },
  { value: "selector", label: "By label" },
  { value: "names", label: "By name" },
];
const KINDS = [
  { value: "versions", label: "New versions" },
  { value: "patch", label: "A config patch" },
];
const APPROVALS = [
  { value: "", label: "Never" },
  { value: "after-canary", label: "After the canary" },
  { value: "each-wave", label: "Before each wave" },
];
const KEEP = { value: "", label: "Keep the current version" };

type Fields = typeof DEFAULTS;
type Clusters = readonly Resource<typeof Cluster>[];

function settingsOf(fields: Fields, clusters: Clusters, soakSeconds: number) {
  const { scope, concurrency, maxFailures, allManifests, approval, weight } = fields;
  return create(StagedUpgradeSettingsSchema, {
    selector: scope === "selector" ? fields.selector.trim() : "",
    clusters: scope === "all"
      ? clusters.flatMap(({ metadata: { id, phase } }) => phase === "running" ? id : [])
      : fields.names.split(/[\s,;]+/).filter((name) => name !== "" && scope === "names"),
    ...fields.kind === "patch"
      ? { change: { patch: fields.patch.trim(), set: fields.set.trim(), weight } }
      : {
        talosVersion: fields.talos,
        kubernetesVersion: fields.kubernetes,
        maxFailures,
        allManifests,
      },
    canary: fields.canary.trim(),
    waves: splitWaves(fields.waves),
    ...{ soakSeconds, concurrency, approval },
  });
}

function ClusterFields({ bind, clusters }: { bind: Bind<Fields>; clusters: Clusters }) {
  const labels = clusters.flatMap(({ metadata }) => Object.entries(metadata.labels))
    .map(([key, value]) => value === "" ? key : `${key}=${value}`);
  const { value: scope } = bind("scope");
  return (
    <div className="fields">
      <Select label="Roll out" options={KINDS} {...bind("kind")} />
      <Select label="Clusters" options={SCOPES} {...bind("scope")} />
      {scope === "selector" && (
        <TextField
          label="Label selector"
          required
          placeholder="env in (staging, prod)"
          suggestions={[...new Set(labels)].sort()}
          {...bind("selector")}
        />
      )}
      {scope === "names" && (
        <TextField
          label="Cluster names"
          required
          placeholder="edge-1, edge-2"
          suggestions={clusters.map(({ metadata }) => metadata.id)}
          {...bind("names")}
        />
      )}
    </div>
  );
}

function VersionFields({ bind }: { bind: Bind<Fields> }) {
  const offers = useResources(OfferedTalosVersion).value ?? [];
  const kubernetes = new Set(offers.flatMap(({ spec }) => spec.compatibleKubernetesVersions));
  return (
    <div className="fields">
      <Select
        label="Talos"
        options={[KEEP, ...newestFirst(offers.map(({ metadata }) => metadata.id))]}
        {...bind("talos")}
        hint="Any number of minor versions ahead."
      />
      <Select
        label="Kubernetes"
        options={[KEEP, ...newestFirst([...kubernetes])]}
        {...bind("kubernetes")}
        hint="No cluster is downgraded."
      />
    </div>
  );
}

function PatchFields({ bind }: { bind: Bind<Fields> }) {
  return (
    <>
      <div className="fields">
        <TextField
          label="Patch name"
          required
          {...bind("patch")}
          hint="Replaces a patch with this name and weight."
        />
        <TextField
          label="Machine set"
          placeholder="All machines"
          suggestions={["control-planes", "workers"]}
          {...bind("set")}
        />
        <NumberField label="Weight" max={999} {...bind("weight")} hint="The highest weight wins." />
      </div>
      <TextArea label="Talos patch" rows={8} {...bind("text")} />
    </>
  );
}

/** `onDone` gets the name of the staged upgrade that has started. */
export function UpgradeDialog(
  { onClose, onDone }: { onClose(): void; onDone(name: string): void },
) {
  const propose = usePropose();
  const clusters = useResources(Cluster).value ?? [];
  const [fields, bind] = useFields(DEFAULTS);
  const soakSeconds = parseDuration(parseDurationField(fields.soak).word) ?? -1;
  const error = soakSeconds < 0 && "Enter a soak time, such as 2h, 30m or 0";
  const isPatch = fields.kind === "patch";
  const missing = isPatch
    ? (fields.patch.trim() === "" || fields.text.trim() === "") && "Enter a name and a patch"
    : fields.talos + fields.kubernetes === "" && "Choose a Talos or Kubernetes version";
  const preview = () => {
    const settings = settingsOf(fields, clusters, soakSeconds);
    const patchText = isPatch ? fields.text : "";
    propose(upgradeStart({ name: fields.name.trim(), settings, patchText }, onDone));
  };
  return (
    <Dialog title="New staged upgrade" onClose={onClose}>
      <Form onSubmit={preview} disabled={missing || error}>
        <ClusterFields bind={bind} clusters={clusters} />
        {isPatch ? <PatchFields bind={bind} /> : <VersionFields bind={bind} />}
        <div className="fields">
          <TextField
            label="Canary"
            placeholder="A cluster of the first wave"
            suggestions={clusters.map(({ metadata }) => metadata.id)}
            {...bind("canary")}
            hint="Goes first, and alone."
          />
          <TextField
            label="Waves"
            placeholder="env=staging, 25%, 50%"
            {...bind("waves")}
            hint="Label selectors or cumulative percentages. The other clusters follow last."
          />
        </div>
        <div className="fields">
          <TextField label="Soak time" {...bind("soak")} error={error} hint="Between two waves." />
          <NumberField
            label="Concurrency"
            min={1}
            max={1_000}
            {...bind("concurrency")}
            hint="Clusters that change at once."
          />
          <Select label="Wait for approval" options={APPROVALS} {...bind("approval")} />
          {!isPatch && (
            <NumberField
              label="Failure budget"
              max={1_000}
              {...bind("maxFailures")}
              hint="Clusters that may fail, except the canary."
            />
          )}
          <TextField label="Name" placeholder="Automatic" {...bind("name")} />
        </div>
        {!isPatch && (
          <Checkbox
            label="Apply all bootstrap manifests, and not only those of kube-proxy"
            {...bind("allManifests")}
          />
        )}
      </Form>
    </Dialog>
  );
}
