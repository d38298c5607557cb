// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Notifications page: current problems, targets and silences. @module */

import { type ReactNode, useState } from "react";
import {
  NotificationService,
  type NotificationTargetInfo,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { useWatch } from "../../core/hooks/call.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Grid } from "../../core/parts/card.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { Problems } from "./problems.tsx";
import { SilenceDialog, Silences, type SilenceScope } from "./silences.tsx";
import { TargetCard } from "./target_card.tsx";
import { TargetDialog } from "./target_dialog.tsx";
import "./notifications.css";

/** Renders the page. */
export function NotificationsScreen() {
  const list = useWatch((api, signal) =>
    api.client(NotificationService).watch({ problems: true }, { signal })
  );
  const [dialog, show] = useState<ReactNode>();
  const close = (): void => show(undefined);
  const names = list.value?.targets.map(({ name }) => name) ?? [];
  const edit = (target?: NotificationTargetInfo): void =>
    show(<TargetDialog target={target} onClose={close} />);
  const silence = (scope: SilenceScope): void =>
    show(<SilenceDialog scope={scope} targets={names} onClose={close} />);
  const add: Action = { label: "Add target", icon: "plus", needs: "Admin", run: () => edit() };
  return (
    <Page
      title="Notifications"
      summary="Messages about lost machines, failed backups, upgrades and more."
      help="operate/alerts#notifications"
      actions={names.length > 0 ? [{ ...add, kind: "primary" }] : []}
      inner={names.length > 0 ? [] : [add]}
    >
      <Load of={list} what="notifications" needs="Admin">
        {({ targets, problems, problemCount, silences }) => (
          <>
            {targets.length === 0 && (
              <Card title="Targets">
                <Empty icon="bell" title="No notification target yet" action={add}>
                  Send events to Slack, Mattermost, Telegram, email, Alertmanager or a webhook.
                </Empty>
              </Card>
            )}
            {targets.length > 0 && (
              <Grid min={380}>
                {targets.map((target) => (
                  <TargetCard
                    key={target.name}
                    target={target}
                    onEdit={() => edit(target)}
                    onChange={list.retry}
                  />
                ))}
              </Grid>
            )}
            <Problems
              problems={problems}
              count={problemCount}
              failing={targets.flatMap(({ name, status }) => status?.failures ? name : [])}
              onSilence={silence}
            />
            <Silences silences={silences} onAdd={() => silence({})} />
          </>
        )}
      </Load>
      {dialog}
    </Page>
  );
}
