// SPDX-License-Identifier: AGPL-3.0-or-later

/** The card of one notification target, with its last delivery and failure. @module */

import { useState } from "react";
import { formatError } from "../../../lib/base/errors.ts";
import { printDuration } from "../../../lib/lang/duration.ts";
import {
  NotificationService,
  type NotificationSettings,
  type NotificationTargetInfo,
} from "../../../proto/gen/batuta/notification_pb.ts";
import {
  deliveryStateOf,
  NotificationTarget,
} from "../../../resources/notifications/notifications.ts";
import { useHost } from "../../core/hooks/host.ts";
import { useShell } from "../../core/hooks/shell.ts";
import { Badge, Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Text, Time } from "../../core/parts/text.tsx";
import { withOwners } from "../../core/preview/owners.ts";
import { usePropose } from "../../core/preview/propose.ts";
import type { Plan } from "../../core/preview/proposal.ts";
import { call } from "../../core/preview/steps.ts";
import { ctl } from "../../core/text/safe.ts";
import { formOf } from "./target_types.ts";

const TONES = {
  working: "running",
  untested: "offline",
  failing: "attention",
  "outbox full": "attention",
} as const;

/** Formats a delay without its zero parts, such as `2m`. */
export function delayOf({ delaySeconds = 0 }: NotificationSettings): string {
  return printDuration(delaySeconds).replace(/m0s$/, "m").replace(/h0m$/, "h");
}

function removalPlan({ name, queued }: NotificationTargetInfo): Plan {
  const step = call(
    `Remove the notification target ${name}`,
    async (api) => void await api.client(NotificationService).remove({ name }),
  );
  return {
    steps: [step],
    notes: [`Its credentials${queued > 0 ? " and its undelivered messages" : ""} are deleted.`],
    command: ctl("notification", "delete", name),
  };
}

/** Renders the card. `onChange` asks for the target's new status. */
export function TargetCard({ target, onEdit, onChange }: {
  target: NotificationTargetInfo;
  onEdit(): void;
  onChange: (() => void) | undefined;
}) {
  const [{ api }, { message }, propose] = [useHost(), useShell(), usePropose()];
  const [isTesting, setTesting] = useState(false);
  const { name, settings, destination, status, queued } = target;
  if (settings === undefined || status === undefined) return null;
  const test = async (): Promise<void> => {
    setTesting(true);
    const text = await api.client(NotificationService).test({ name })
      .then(() => `${name} accepted the test message`, formatError);
    message.set({ text });
    setTesting(false);
    onChange?.();
  };
  const remove = () =>
    propose({
      title: `Remove ${name}`,
      verb: "Remove",
      plan: (api) => withOwners(api, removalPlan(target), NotificationTarget, name),
    });
  const actions: Action[] = [
    { label: "Send test", needs: "Admin", disabled: isTesting && "A test is running", run: test },
    { label: "Edit", needs: "Admin", run: onEdit },
    { label: "Remove", needs: "Admin", kind: "danger", run: remove },
  ];
  const state = deliveryStateOf(target);
  const failure = (
    <>
      <Time ms={status.failedMs} />: <Text value={status.error} />
    </>
  );
  const severities = settings.severity === "info"
    ? "All"
    : settings.severity === "warning"
    ? "Warning and critical"
    : "Critical";
  return (
    <Card title={name} summary={<Badge pill tone={TONES[state]}>{state}</Badge>} actions={actions}>
      {status.failures > 0 && (
        <Notice tone="attention" title="The last attempt failed">
          <span>{failure}</span>
        </Notice>
      )}
      <Facts
        items={[
          [formOf(settings.type).label, destination],
          ["Recipients", settings.chat || settings.to.join(", ")],
          ["Events", settings.events.join(", ") || severities],
          ["Clusters", settings.selector || "All"],
          ["Delay", delayOf(settings)],
          [
            "Last delivery",
            status.deliveredMs > 0 ? <Time key="t" ms={status.deliveredMs} /> : "Never",
          ],
          ["Last failure", status.failures === 0 && status.failedMs > 0 && failure],
          ["Queued messages", queued || ""],
          ["Rejected messages", status.dropped || ""],
        ]}
      />
    </Card>
  );
}
