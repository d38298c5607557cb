// SPDX-License-Identifier: AGPL-3.0-or-later

/** The card that lists silences, and the dialog that adds one. @module */

import { useState } from "react";
import { codeOf } from "../../../lib/base/errors.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import {
  NotificationService,
  type NotificationSilenceSpec,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { EVENTS } from "../../../resources/notifications/events.ts";
import { NotificationSilence } from "../../../resources/notifications/notifications.ts";
import type { Api } from "../../core/connection/api.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useResources } from "../../core/hooks/resources.ts";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Select, TextField } from "../../core/parts/form.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { withOwners } from "../../core/preview/owners.ts";
import { usePropose } from "../../core/preview/propose.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { FormDialog } from "../../core/preview/form_dialog.tsx";

/** The initial values of the dialog. */
export interface SilenceScope {
  readonly cluster?: string;
  readonly event?: string;
}

const DURATIONS = [
  { value: "1h", label: "1 hour" },
  { value: "4h", label: "4 hours" },
  { value: "24h", label: "1 day" },
  { value: "168h", label: "7 days" },
  { value: "720h", label: "30 days" },
];

type Matchers = Pick<NotificationSilenceSpec, "target" | "cluster" | "machine" | "events">;

function describe({ target, cluster, machine, events }: Matchers): string {
  return [
    events.join(", ") || "all events",
    machine && `of machine ${machine}`,
    cluster && `in cluster ${cluster}`,
    target && `for target ${target}`,
  ].filter(Boolean).join(" ");
}

/** Renders the card. */
export function Silences(
  { silences, onAdd }: { silences: readonly NotificationSilenceSpec[]; onAdd(): void },
) {
  return (
    <Card
      title="Silences"
      summary={silences.length || undefined}
      actions={[{ label: "Add silence", needs: "Admin", run: onAdd }]}
    >
      {silences.length === 0
        ? <p className="muted">No silences. Add one before planned work on a cluster.</p>
        : (
          <ul className="notification-list">
            {silences.map((silence) => <Silence key={silence.id} silence={silence} />)}
          </ul>
        )}
    </Card>
  );
}

/** A silence that has run out, or that another user has ended, needs no second end. */
async function endSilence(api: Api, id: string): Promise<void> {
  await api.client(NotificationService).endSilence({ id }).catch((error) => {
    if (codeOf(error) !== "notFound") throw error;
  });
}

function Silence({ silence }: { silence: NotificationSilenceSpec }) {
  const propose = usePropose();
  const { id, machine, comment, createdBy, endsMs } = silence;
  const status = useCall(
    async (api) => machine ? await api.find(MachineStatus, machine) : undefined,
    [machine],
  );
  const text = describe({ ...silence, machine: status.value?.spec.network?.hostname || machine });
  const plan = (api: Api) =>
    withOwners(
      api,
      {
        steps: [
          call(
            `Stop silencing ${text}`,
            (api) => endSilence(api, id),
          ),
        ],
        notes: ["Problems that still last are reported."],
        command: ctl("notification", "silence", "--end", id),
      },
      NotificationSilence,
      id,
    );
  return (
    <li>
      <div className="notification-text">
        <strong>
          <Text value={text} />
        </strong>
        {comment && <Text value={comment} />}
        <small className="muted">
          Ends <Time ms={endsMs} />; added by <Text value={createdBy} />
        </small>
      </div>
      <Button
        label="End"
        needs="Admin"
        run={() => propose({ title: "End the silence", verb: "End", plan })}
      />
    </li>
  );
}

/** Asks what to silence, and for how long. */
export function SilenceDialog(
  { scope, targets, onClose }: { scope: SilenceScope; targets: readonly string[]; onClose(): void },
) {
  const clusters = useResources(Cluster).value?.map(({ metadata }) => metadata.id) ?? [];
  const [values, setValues] = useState({
    cluster: "",
    event: "",
    target: "",
    duration: "4h",
    comment: "",
    ...scope,
  });
  const field = (name: keyof typeof values) => ({
    value: values[name],
    onChange: (value: string) => setValues((before) => ({ ...before, [name]: value })),
  });
  const any = (label: string, options: readonly string[]) => [{ value: "", label }, ...options];
  const { cluster, event, target, duration, comment } = values;
  const silence = { cluster, target, comment, machine: "", events: event ? [event] : [] };
  const options = Object.entries({ for: duration, cluster, events: event, comment })
    .flatMap(([name, value]) => value ? [`--${name}`, value] : []);
  const request = { silence, seconds: parseDuration(duration) ?? 0 };
  const plan = () => ({
    steps: [
      call(
        `Silence ${describe(silence)} for ${duration}`,
        async (api) => void await api.client(NotificationService).silence(request),
      ),
    ],
    notes: ["A problem that still lasts is reported when the silence ends."],
    command: ctl("notification", "silence", ...target ? [target] : [], ...options),
  });
  return (
    <FormDialog
      title="Add silence"
      onClose={onClose}
      needs="Admin"
      proposal={() => ({ verb: "Silence", plan })}
    >
      <Select label="Cluster" options={any("All clusters", clusters)} {...field("cluster")} />
      <Select
        label="Event"
        options={any("All events", Object.keys(EVENTS))}
        {...field("event")}
      />
      <Select label="Target" options={any("All targets", targets)} {...field("target")} />
      <Select label="Duration" options={DURATIONS} {...field("duration")} />
      <TextField label="Comment" placeholder="Replacing the switch" {...field("comment")} />
    </FormDialog>
  );
}
