// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the disks of a machine and lets the user select the install disk. @module */

import { useState } from "react";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  MachineInstallDiskConfig,
  MachineInstallDiskStatus,
} from "../../../resources/machine/installation.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Badge } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Form, Select, TextField } from "../../core/parts/form.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Text } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { creation, removal, update } from "../../core/preview/steps.ts";
import type { MachineProps } from "./machine_hooks.ts";
import { describeContent, formatDiskSize } from "../../../resources/machine/disks.ts";
import { both } from "../../core/connection/remote.ts";
import { Load } from "../../core/parts/load.tsx";

/** Renders the disk table and the "Choose install disk" action. */
export function MachineDisks({ machine: { metadata: { id }, spec } }: MachineProps) {
  const status = useResources(MachineInstallDiskStatus, { id });
  const install = status.value?.[0]?.spec;
  const choice = both(useResources(MachineInstallDiskConfig, { id }), status);
  const [isChoosing, setChoosing] = useState(false);
  const close = (): void => setChoosing(false);
  const disks = spec.hardware?.blockdevices ?? [];
  const isInstalled = disks.some(({ systemDisk }) => systemDisk);
  const columns: Column<typeof disks[number]>[] = [
    { title: "Device", cell: (disk) => <Text mono value={disk.linuxName} /> },
    {
      title: "Use",
      width: 150,
      cell: ({ systemDisk, linuxName }) =>
        systemDisk
          ? <Badge tone="running">system disk</Badge>
          : !isInstalled && linuxName === install?.disk
          ? <Badge tone="free">install disk</Badge>
          : install?.disks.find(({ devPath }) => devPath === linuxName)?.skipReason,
    },
    { title: "Size", width: 90, cell: (disk) => formatDiskSize(disk.size) },
    { title: "Content", cell: (disk) => disk.systemDisk ? "Talos" : describeContent(disk.content) },
    {
      title: "Kind",
      isSpare: true,
      cell: ({ type, transport, secondaryDisks }) =>
        secondaryDisks.length > 0
          ? `built on ${secondaryDisks.join(", ")}`
          : [type, transport].filter(Boolean).join(", "),
    },
    { title: "Model", isSpare: true, cell: (disk) => disk.model },
    { title: "Serial number", isSpare: true, cell: (disk) => disk.serial || disk.wwid },
  ];
  const offered = disks.filter(({ linuxName }) =>
    install?.disks.find(({ devPath }) => devPath === linuxName)?.selectable ?? true
  )
    .map(({ linuxName, size, model, content }) => ({
      value: linuxName,
      label: `${linuxName}, ${formatDiskSize(size)} ${model} (${describeContent(content)})`,
    }));
  const choose: Action = {
    label: "Choose install disk",
    needs: "Operator",
    disabled: isInstalled && "Talos is already installed",
    run: () => setChoosing(true),
  };
  return (
    <Card
      flush
      title="Disks"
      summary={disks.length === 0 ? "none reported" : !install?.disk && install?.message}
      actions={[choose]}
    >
      {disks.length > 0 && (
        <Table
          label="Disks"
          rows={disks}
          idOf={(disk) => disk.linuxName}
          columns={columns}
        />
      )}
      {isChoosing && (
        <Dialog title="Choose install disk" onClose={close}>
          <Load of={choice} what="the install disk">
            {([[stored]]) => (
              <InstallDiskForm stored={stored} id={id} offered={offered} onClose={close} />
            )}
          </Load>
        </Dialog>
      )}
    </Card>
  );
}

const BY_SELECTOR = "selector";

function InstallDiskForm(
  { id, offered, onClose, ...props }: {
    id: string;
    stored: Resource<typeof MachineInstallDiskConfig> | undefined;
    offered: readonly { value: string; label: string }[];
    onClose(): void;
  },
) {
  const propose = usePropose();
  const [opened] = useState(props.stored);
  const [disk, setDisk] = useState(
    opened?.spec.diskSelector ? BY_SELECTOR : opened?.spec.disk ?? "",
  );
  const [diskSelector, setSelector] = useState(opened?.spec.diskSelector ?? "");
  const plan = (): Plan => {
    const notes = [
      "Nothing is written to the install disk now. It is wiped when the machine is added to a cluster.",
      "A disk of no known format may still hold data, such as NTFS or a RAID member.",
    ];
    if (disk !== "") {
      const spec = disk === BY_SELECTOR ? { diskSelector } : { disk };
      return {
        steps: [
          opened
            ? update(MachineInstallDiskConfig, opened, { spec })
            : creation(MachineInstallDiskConfig, id, { spec }),
        ],
        notes,
      };
    }
    return opened
      ? { steps: [removal(MachineInstallDiskConfig, opened)], notes }
      : { steps: [], problems: ["The install disk is already selected automatically."] };
  };
  return (
    <Form
      needs="Operator"
      onSubmit={() => propose({ title: "Set the install disk", plan, onDone: onClose })}
    >
      <Select
        label="Disk"
        value={disk}
        onChange={setDisk}
        options={[{ value: "", label: "Select automatically" }, ...offered, {
          value: BY_SELECTOR,
          label: "By a selector…",
        }]}
      />
      {disk === BY_SELECTOR && (
        <TextField
          label="Selector"
          required
          value={diskSelector}
          onChange={setSelector}
          placeholder='disk.transport == "nvme"'
        />
      )}
    </Form>
  );
}
