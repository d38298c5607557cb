// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Overview tab of a machine: usage, system, hardware, disks, network and image. @module */

import { wordsOf } from "../../../lib/base/words.ts";
import { formatSize } from "../../../lib/lang/size.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { MachineExtensionsStatusSpec_Item_Phase as ExtensionPhase } from "../../../proto/gen/omni/specs_pb.ts";
import { LABEL_INFRA_PROVIDER_ID, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { Link as MachineLink } from "../../../resources/link/link.ts";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import { TalosSystemInformation } from "../../../resources/talos_cache/hardware.ts";
import { KernelArgsStatus } from "../../../resources/talos/kernel_args.ts";
import { MachineExtensionsStatus } from "../../../resources/talos/extensions.ts";
import { path } from "../../core/hooks/host.ts";
import { useExisting } from "../../core/hooks/resources.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Card, Grid } from "../../core/parts/card.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Labels, Link, Text, Time } from "../../core/parts/text.tsx";
import { count, formatList } from "../../core/text/format.ts";
import { useUsage } from "../usage/usage_hook.ts";
import { type MachineProps, ownId, useCopies } from "./machine_hooks.ts";
import { MachineDisks } from "./disks.tsx";
import { MachineInterfaces } from "./interfaces.tsx";
import { MachineFilesystems, MachineUsage } from "./usage.tsx";

function tally(names: readonly string[]): string {
  return [...Map.groupBy(names.filter(Boolean), (name) => name)].map(([name, all]) =>
    `${all.length} × ${name}`
  ).join(", ");
}

function listed(items: readonly string[] = []) {
  return items.length > 0 && items.map((item) => (
    <div key={item}>
      <Text mono value={item} />
    </div>
  ));
}

/** Renders the Overview tab. */
export function MachineOverview({ machine }: MachineProps) {
  const { diagnostics, lastError, cluster } = machine.spec;
  const usage = useUsage("machine", cluster && machine.metadata.id);
  return (
    <>
      {lastError && <Notice tone="attention" title="Last error">{lastError}</Notice>}
      {diagnostics.map(({ id, message, details }) => (
        <Notice key={id} tone="changing" title={message}>{details.join(" ")}</Notice>
      ))}
      {cluster !== "" && <MachineUsage of={usage} />}
      <Grid min={300}>
        <System machine={machine} bootTimeMs={usage.value?.bootTimeMs ?? 0} />
        <Hardware machine={machine} />
        <Network machine={machine} />
      </Grid>
      <MachineDisks machine={machine} />
      <MachineFilesystems filesystems={usage.value?.filesystems ?? []} />
      <MachineInterfaces machine={machine} traffic={usage.value?.interfaces ?? []} />
      <SystemImage machine={machine} />
    </>
  );
}

function System(
  { machine: { metadata, spec }, bootTimeMs }: MachineProps & { bootTimeMs: number },
) {
  const services = useCopies(TalosService, metadata.id).value ?? [];
  const running = services.filter(({ spec }) => spec.running);
  const unhealthy = running.filter(({ spec }) => !spec.healthy && !spec.unknown).map(ownId);
  const own = Object.entries(metadata.labels).filter(([name]) =>
    !/^(omni\.sidero\.dev|batuta\.altlinux\.org)\//.test(name)
  );
  const { platform, region, zone, instanceType } = spec.platformMetadata ?? {};
  return (
    <Card title="System">
      <Facts
        items={[
          ["UUID", <Text key="id" mono value={metadata.id} />],
          [
            "Talos",
            spec.talosVersion.replace(/^v/, "") + (spec.maintenance ? ", in maintenance mode" : ""),
          ],
          ["Machine set", metadata.labels[LABEL_MACHINE_SET]],
          ["Platform", [platform, region, zone, instanceType].filter(Boolean).join(", ")],
          ["Provider", metadata.labels[LABEL_INFRA_PROVIDER_ID]],
          [
            "Services",
            spec.connected && running.length > 0 && (
              <Link key="services" to={path`/machines/${metadata.id}?tab=services`}>
                {`${running.length} running${
                  unhealthy[0] ? `; unhealthy: ${formatList(unhealthy)}` : ""
                }`}
              </Link>
            ),
          ],
          ["Booted", bootTimeMs > 0 && <Time key="booted" ms={bootTimeMs} />],
          ["Joined", <Time key="joined" ms={instantMs(metadata.created)} />],
          ["Labels", own.length > 0 && <Labels key="labels" labels={Object.fromEntries(own)} />],
        ]}
      />
    </Card>
  );
}

function Hardware({ machine: { metadata, spec: { hardware, securityState } } }: MachineProps) {
  const board = useCopies(TalosSystemInformation, metadata.id).value?.[0]?.spec;
  const { processors = [], memoryModules = [] } = hardware ?? {};
  const memoryMib = memoryModules.reduce((sum, { sizeMb }) => sum + sizeMb, 0);
  const cores = processors.reduce((sum, { coreCount }) => sum + coreCount, 0);
  return (
    <Card title="Hardware" summary={hardware === undefined && "not reported yet"}>
      <Facts
        items={[
          ["Model", board && `${board.manufacturer} ${board.productName}`.trim()],
          ["Serial number", board?.serialNumber],
          ["Processor", tally(processors.map(({ description }) => description))],
          ["Cores", cores > 0 && `${cores}, ${hardware?.arch}`],
          [
            "Memory",
            memoryMib > 0 &&
            `${formatSize(memoryMib * 2 ** 20)} in ${count(memoryModules.length, "module")}`,
          ],
          ["Firmware", board?.biosVersion],
          ["Secure Boot", securityState && (securityState.secureBoot ? "on" : "off")],
        ]}
      />
    </Card>
  );
}

function Network({ machine: { metadata, spec } }: MachineProps) {
  const link = useExisting(MachineLink, metadata.id).value?.spec;
  const { hostname, domainname, addresses, defaultGateways } = spec.network ?? {};
  return (
    <Card title="Network">
      <Facts
        items={[
          ["Host name", [hostname, domainname].filter(Boolean).join(".")],
          ["Addresses", listed(addresses)],
          ["Gateways", listed(defaultGateways)],
          [
            "Tunnel",
            `${spec.connected ? "connected" : "not connected"}${
              link?.virtualAddrport ? ", over gRPC" : ""
            }`,
          ],
          ["Tunnel address", spec.managementAddress && listed([spec.managementAddress])],
          ["Remote endpoint", link?.lastEndpoint && listed([link.lastEndpoint])],
        ]}
      />
    </Card>
  );
}

function SystemImage(
  { machine: { metadata: { id }, spec: { schematic, kernelCmdline } } }: MachineProps,
) {
  const wanted = useExisting(MachineExtensionsStatus, id).value?.spec.extensions;
  const args = useExisting(KernelArgsStatus, usePermissions().may("Operator") ? id : undefined)
    .value
    ?.spec;
  const extensions = wanted?.map(({ name, phase }) =>
    phase === ExtensionPhase.Installed ? name : `${name} (${wordsOf(ExtensionPhase[phase])})`
  );
  return (
    <Card title="Image">
      <Facts
        items={[
          ["Extensions", listed(extensions ?? schematic?.extensions) || "none"],
          ["Schematic", schematic?.fullId && listed([schematic.fullId])],
          ["Extra kernel arguments", listed(args?.args)],
          ["Arguments blocked by", args?.args[0] && args.unmetConditions.join("; ")],
          ["Kernel command line", kernelCmdline && listed([kernelCmdline])],
        ]}
      />
    </Card>
  );
}
