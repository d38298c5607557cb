// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Services tab of a machine. Service states come from the server's copies; the last event of
 * each service comes from the machine.
 *
 * @module
 */

import { useEffect } from "react";
import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { MachineService } from "../../../proto/gen/talos/machine_pb.ts";
import { TalosService } from "../../../resources/talos_cache/runtime.ts";
import { toMachine } from "../../core/connection/api.ts";
import { useCall } from "../../core/hooks/call.ts";
import { path } from "../../core/hooks/host.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Empty, Failure, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Time } from "../../core/parts/text.tsx";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { type MachineProps, ownId, unwrapReply, useCopies } from "./machine_hooks.ts";
import { useMachine } from "../../core/hooks/fleet.ts";

type Service = Resource<typeof TalosService>;

/** Talos lets a client restart few of its services. */
const RESTARTABLE = /^(kubelet|ext-.*)$/;

/** A machine counts as connected for some time after it has stopped. */
const GOING_DOWN = ["shutting down", "rebooting"];

function stateOf({ spec: { running, healthy, unknown } }: Service) {
  if (!running) return <Badge tone="offline">not running</Badge>;
  return healthy || unknown
    ? <Badge tone="running">{healthy ? "healthy" : "running"}</Badge>
    : <Badge tone="attention">unhealthy</Badge>;
}

function restartPlan(machine: string, id: string): Plan {
  return {
    steps: [call(`Restart ${id}`, async (api) => {
      unwrapReply(await api.client(MachineService).serviceRestart({ id }, toMachine(machine)));
    })],
    weight: "restart",
    notes: [
      `${id} restarts immediately, even outside maintenance windows. The machine does not reboot.`,
    ],
    command: ctl("machine", "restart-service", machine, id),
  };
}

/** Renders the Services tab. */
export function MachineServices({ machine: { metadata: { id }, spec } }: MachineProps) {
  const propose = usePropose();
  const copies = useCopies(TalosService, id);
  const unavailableReason = !spec.connected
    ? "The machine is not connected"
    : spec.maintenance && "The machine is in maintenance mode";
  const serviceList = useCall(
    async (api, signal) =>
      unavailableReason ? [] : unwrapReply(
        await api.client(MachineService).serviceList({}, { ...toMachine(id), signal }),
      )
        .services,
    [id, unavailableReason],
  );
  // Each call writes an audit event, so query the machine again only when a service changes.
  useEffect(() => serviceList.retry(), [copies.value]);
  const lastOf = (service: Service) =>
    serviceList.value?.find((each) => each.id === ownId(service))?.events?.events.at(-1);
  const stage = useMachine(id).value?.stage ?? "";
  const absence = !spec.connected ? "not connected" : GOING_DOWN.includes(stage) && stage;
  const columns: Column<Service>[] = [
    { title: "Service", cell: ownId, sort: ownId, width: 96 },
    {
      title: "State",
      cell: (service) => absence ? <Badge tone="offline">unknown</Badge> : stateOf(service),
      width: 96,
    },
    {
      title: "Last event",
      isSpare: true,
      width: 200,
      grow: 4,
      cell: (service) => lastOf(service)?.msg,
    },
    {
      title: "Time",
      isSpare: true,
      cell: (service) => (
        <Time
          ms={instantMs(lastOf(service)?.ts) || writtenMs(service.metadata)}
        />
      ),
    },
    {
      title: "Log",
      width: 64,
      grow: 0,
      cell: (service) => <Link to={path`/machines/${id}?tab=logs&log=${ownId(service)}`}>Log</Link>,
    },
    {
      title: "",
      width: 104,
      grow: 0,
      cell: (service) =>
        RESTARTABLE.test(ownId(service)) && (
          <Button
            label="Restart"
            needs={{ role: "Operator", cluster: spec.cluster }}
            disabled={unavailableReason}
            run={() =>
              propose({
                title: `Restart ${ownId(service)}`,
                verb: "Restart",
                plan: () => restartPlan(id, ownId(service)),
              })}
          />
        ),
    },
  ];
  return (
    <>
      {absence && (
        <Notice tone="offline" title={`The machine is ${absence}`}>
          The list shows the services that it reported last.
        </Notice>
      )}
      <Load
        of={copies}
        what="services"
        empty={
          <Empty title="No service is reported">
            Most services start after the machine is added to a cluster and configured.
          </Empty>
        }
      >
        {(rows) => <Table label="Services" rows={rows} idOf={ownId} columns={columns} />}
      </Load>
      {serviceList.status === "failed" && (
        <Failure
          what="load the service events from the machine"
          error={serviceList.error}
          retry={serviceList.retry}
        />
      )}
    </>
  );
}
