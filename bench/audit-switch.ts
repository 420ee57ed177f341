/** Preloaded into a daemon. Runs it from the sources and lets SIGUSR2 toggle its audit log. */
import { Recorder } from '../src/audit/recorder.ts';
import { EventLog } from '../src/system/log/events.ts';

process.argv[2] = 'src/cli/main.ts';

let isOn = true;
process.on('SIGUSR2', () => {
  isOn = !isOn;
});

const { beforeEach } = EventLog.prototype;
EventLog.prototype.beforeEach = function (listener) {
  beforeEach.call(this, (kind, data) => {
    if (isOn) listener(kind, data);
  });
};
const { record } = Recorder.prototype;
Recorder.prototype.record = function (act) {
  if (isOn) record.call(this, act);
};
