"""Checks that MultiWorkerMirroredStrategy finds its cluster, in a script that knows nothing of gorun. Rank 1 is killed once."""

import os
import signal

import tensorflow as tf

strategy = tf.distribute.MultiWorkerMirroredStrategy()
with strategy.scope():
    weight = tf.Variable(0.0)


@tf.function
def step():
    def replica():
        context = tf.distribute.get_replica_context()
        return context.all_reduce("SUM", weight + tf.cast(context.replica_id_in_sync_group + 1, tf.float32))

    return strategy.run(replica)


assert float(step()) == 3
if (os.environ["RANK"], os.environ["TORCHELASTIC_RESTART_COUNT"]) == ("1", "0"):
    os.kill(os.getpid(), signal.SIGKILL)
print(f"sum {float(step()):g}")
