// SPDX-License-Identifier: AGPL-3.0-or-later

/** A dialog that asks before it discards typed text. @module */

import { type ReactNode, useState } from "react";
import { Button } from "./button.tsx";
import { Dialog } from "./dialog.tsx";

interface DraftDialogProps {
  readonly title: string;
  readonly isEdited: boolean;
  onClose(): void;
  readonly children: ReactNode;
}

/** A wide dialog for an editor. Enter and Escape both answer its question with "Keep editing". */
export function DraftDialog({ title, isEdited, onClose, children }: DraftDialogProps) {
  const [isAsking, setAsking] = useState(false);
  const keep = (): void => setAsking(false);
  return (
    <>
      <Dialog wide title={title} onClose={() => isEdited ? setAsking(true) : onClose()}>
        {children}
      </Dialog>
      {isAsking && (
        <Dialog title="Discard your changes?" onClose={keep}>
          <p>The text that you have typed is not saved.</p>
          <div className="dialog-foot row end">
            <Button label="Keep editing" run={keep} />
            <Button label="Discard" kind="danger" run={onClose} />
          </div>
        </Dialog>
      )}
    </>
  );
}
