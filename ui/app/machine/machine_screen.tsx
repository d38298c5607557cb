// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one machine: overview, services, logs, configuration and timeline. @module */

import { useMemo } from "react";
import { refOf } from "../../../lib/cosi/resource.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { StateBadge } from "../../core/fleet/state_badge.tsx";
import { useMachine } from "../../core/hooks/fleet.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { useResource } from "../../core/hooks/resources.ts";
import { useMachineActions } from "../../core/machines/actions.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page, Section } from "../../core/parts/page.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Link } from "../../core/parts/text.tsx";
import { reasonOf } from "../../core/fleet/row.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { capitalize } from "../../core/text/format.ts";
import { Why } from "../../core/why/why.tsx";
import { MachineConfiguration } from "./configuration.tsx";
import { MachineLogs } from "./logs.tsx";
import { MachineOverview } from "./overview.tsx";
import { MachineServices } from "./services.tsx";
import { MachineTimeline } from "./timeline.tsx";

import "./machine.css";

const CRUMBS = [{ label: "Machines", to: "/machines" }];

/** Renders the machine page. The parameter is the machine's UUID. */
export function MachineScreen({ params }: { params: readonly string[] }) {
  const id = params[0]?.toLowerCase() ?? "";
  const { navigate } = useHost();
  const status = useResource(MachineStatus, id);
  const row = useMachine(id).value;
  const { actions, dialog } = useMachineActions(row ? [row] : []);
  const spec = status.value?.spec;
  const why = useMemo(() => [refOf(MachineStatus, id)], [id]);
  const absent = (
    <Empty
      title="No machine has this UUID"
      action={{ label: "Show refused machines", run: () => navigate("/add") }}
    >
      The machine was removed, or has not joined yet. This page updates when it joins.
    </Empty>
  );
  const summary = spec && (spec.cluster
    ? (
      <>
        {LABEL_CONTROL_PLANE_ROLE in (status.value?.metadata.labels ?? {})
          ? "Control plane"
          : "Worker"} of <Link to={path`/clusters/${spec.cluster}`}>{spec.cluster}</Link>
      </>
    )
    : "In no cluster");
  return (
    <Page
      title={row?.name || spec?.network?.hostname || id}
      crumbs={CRUMBS}
      badge={row && <StateBadge row={row} />}
      summary={summary}
      actions={row ? actions : []}
      why={spec && why}
    >
      {row?.isOutOfService && row.state === "changing" && (
        <Notice
          tone="changing"
          title={capitalize(reasonOf(row))}
        >
          It uses the cluster's disruption budget, raises no alert, and is not repaired.
        </Notice>
      )}
      <Load of={status} what="this machine" needs="Reader" empty={absent}>
        {(machine) => (
          <Tabs
            key={id}
            tabs={[
              {
                id: "overview",
                label: "Overview",
                render: () => (
                  <>
                    {row?.reason && !(row.isOutOfService && row.state === "changing") && (
                      <Section title="Status details">
                        <Why refs={why} />
                      </Section>
                    )}
                    <MachineOverview machine={machine} />
                  </>
                ),
              },
              {
                id: "services",
                label: "Services",
                render: () => <MachineServices machine={machine} />,
              },
              {
                id: "logs",
                label: "Logs",
                key: "l",
                render: () => <MachineLogs machine={machine} />,
              },
              {
                id: "configuration",
                label: "Configuration",
                render: () => <MachineConfiguration machine={machine} />,
              },
              {
                id: "timeline",
                label: "Timeline",
                render: () => <MachineTimeline machine={machine} />,
              },
            ]}
          />
        )}
      </Load>
      {dialog}
    </Page>
  );
}
