// SPDX-License-Identifier: AGPL-3.0-or-later

/** The optional settings of a new cluster: network, storage, extensions and labels. @module */

import { useState } from "react";
import { printDuration } from "../../../lib/lang/duration.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/backup_store.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { KMSStatus } from "../../../resources/encryption/kms.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Checkbox, Select, TextField } from "../../core/parts/form.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { formatList } from "../../core/text/format.ts";
import { Extensions } from "../add/boot_media.tsx";
import { type DraftProps, extensionsOf, fieldErrorsOf, withCluster } from "./cluster_draft.ts";
import { findNetworkPatches } from "./draft_items.ts";
import { DEFAULT_SUBNETS, type NetworkSettings } from "./network_patches.ts";
import { CLUSTER_EXPOSURE } from "../../../resources/link/join_transport.ts";

const CNIS = [
  { value: "flannel", label: "Flannel (Talos default)" },
  { value: "none", label: "None: install Cilium, Calico or another CNI" },
];

function typing({ draft, onChange }: DraftProps, field: keyof DraftProps["draft"]["typed"]) {
  return (text: string) => onChange({ ...draft, typed: { ...draft.typed, [field]: text } });
}

/** The CNI, the subnets and the endpoint. */
export function NetworkCard({ draft, onChange }: DraftProps) {
  const { network, cluster } = draft;
  const errors = fieldErrorsOf(draft);
  const overriding = findNetworkPatches(draft);
  const edit = (fields: Partial<NetworkSettings>) =>
    onChange({ ...draft, network: { ...network, ...fields } });
  const { [SETTINGS.endpoint.key]: endpoint = "", ...others } = cluster.annotations ?? {};
  const setEndpoint = (url: string) =>
    onChange(withCluster(draft, {
      annotations: url.trim() ? { ...others, [SETTINGS.endpoint.key]: url.trim() } : others,
    }));
  return (
    <Card
      title="Network"
      summary="hard to change later"
      help="clusters/create#settings-for-the-first-configuration"
    >
      {overriding.length > 0 && (
        <Notice title="Config patches override these fields">
          <Text value={`Network settings are also in: ${formatList(overriding)}.`} />
        </Notice>
      )}
      <Select
        label="CNI"
        options={CNIS}
        value={network.hasOwnCni ? "none" : "flannel"}
        onChange={(name) => edit({ hasOwnCni: name === "none", disablesProxy: false })}
        hint={network.hasOwnCni &&
          "Add the CNI as a manifest, or install it with Helm later."}
      />
      {(network.hasOwnCni || network.disablesProxy) && (
        <Checkbox
          label="Disable kube-proxy, because the CNI replaces it"
          value={network.disablesProxy}
          onChange={(disablesProxy) => edit({ disablesProxy })}
        />
      )}
      <div className="pair">
        <TextField
          label="Pod CIDRs"
          placeholder={DEFAULT_SUBNETS.podSubnets.join()}
          value={network.podSubnets}
          onChange={(podSubnets) => edit({ podSubnets })}
          error={errors.pods}
          hint="For dual stack, add an IPv6 CIDR."
        />
        <TextField
          label="Service CIDRs"
          placeholder={DEFAULT_SUBNETS.serviceSubnets.join()}
          value={network.serviceSubnets}
          onChange={(serviceSubnets) => edit({ serviceSubnets })}
          error={errors.services}
        />
      </div>
      <TextField
        label="Control plane endpoint"
        placeholder="https://192.0.2.10:6443"
        value={endpoint}
        onChange={setEndpoint}
        hint="Your own virtual IP or load balancer. If empty, this server is the load balancer."
      />
    </Card>
  );
}

/** Disk encryption and etcd backups. */
export function DataCard(props: DraftProps) {
  const { draft, onChange } = props;
  const { features } = draft.cluster;
  const kms = useResources(KMSStatus).value;
  const store = useResources(EtcdBackupStoreStatus).value?.[0]?.spec.configurationName;
  const { defaultInterval } = useResources(FeaturesConfig).value?.[0]?.spec.etcdBackupSettings ??
    {};
  const { key } = SETTINGS.joinTransport;
  const { [key]: transport, ...others } = draft.cluster.annotations ?? {};
  const needsPlaintext = features?.diskEncryption && kms?.[0]?.spec.needsPlaintextJoin;
  return (
    <Card title="Encryption and backups" help="clusters/encryption">
      <Checkbox
        label="Encrypt the system disks"
        value={features?.diskEncryption ?? false}
        onChange={(isOn) =>
          onChange(withCluster(draft, {
            features: { ...features, diskEncryption: isOn || undefined },
          }))}
        hint={kms?.length === 0
          ? "Needs kms.enabled in the server's configuration."
          : kms?.[0]?.spec.problem
          ? `Not possible on this server: ${kms[0].spec.problem}.`
          : "Possible only now. The machines then need this server to boot."}
      />
      {(needsPlaintext || transport === "plaintext") && (
        <Checkbox
          label="Join without TLS at boot"
          value={transport === "plaintext"}
          onChange={(isOn) =>
            onChange(withCluster(draft, {
              annotations: isOn ? { ...others, [key]: "plaintext" } : others,
            }))}
          hint={`Encrypted disks need this if the join URL has no public certificate. ${CLUSTER_EXPOSURE}`}
        />
      )}
      <TextField
        label="etcd backup interval"
        placeholder={defaultInterval
          ? `${printDuration(Number(defaultInterval.seconds))}, the server's default`
          : "No scheduled backups"}
        suggestions={["1h", "6h", "24h"]}
        value={draft.typed.backupInterval ?? features?.backupConfiguration?.interval ?? ""}
        onChange={typing(props, "backupInterval")}
        error={fieldErrorsOf(draft).backupInterval}
        hint={store === "disabled"
          ? (
            <>
              The server needs a <Link to="/backup-store">backup store</Link> first.
            </>
          )
          : "For example 1h or 24h."}
      />
    </Card>
  );
}

/** The system extensions of all machines. */
export function ExtensionsCard({ talos, ...props }: DraftProps & { readonly talos: string }) {
  const { draft } = props;
  const [isOpen, setOpen] = useState(false);
  const [chosen = [], onType] = [extensionsOf(draft), typing(props, "extensions")];
  return (
    <Card title="System extensions" help="machines/installation#system-extensions">
      <TextField
        label="Extensions"
        placeholder="siderolabs/iscsi-tools, siderolabs/intel-ucode"
        value={draft.typed.extensions ?? chosen.join(", ")}
        onChange={onType}
        hint="If empty, each machine keeps the extensions of its boot image."
      />
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>Choose from a list</summary>
        {isOpen && (
          <Extensions
            version={talos}
            chosen={chosen}
            onChange={(all) => onType(all.join(", "))}
          />
        )}
      </details>
    </Card>
  );
}

/** The labels of the cluster. */
export function LabelsField(props: DraftProps) {
  const { draft } = props;
  const pairs = Object.entries(draft.cluster.labels ?? {}).map(([key, value]) =>
    value === "" ? key : `${key}=${/^[\w./-]+$/.test(value) ? value : `"${value}"`}`
  );
  return (
    <TextField
      label="Labels"
      placeholder="env=prod, team=shop"
      value={draft.typed.labels ?? pairs.join(", ")}
      onChange={typing(props, "labels")}
      error={fieldErrorsOf(draft).labels}
    />
  );
}
