"""`python3 FOLDER` works on a task for a node; `python3 FOLDER JOB.py` lists a job's steps."""

import os
import sys

if sys.hexversion < 0x03090000:
    sys.exit("jobs need Python 3.9 or newer, and python3 is " + sys.version.split()[0])

# A job may change its working folder.
sys.path[0] = os.path.abspath(sys.path[0])

if len(sys.argv) > 1:
    from onefold_job import describe

    describe.main(sys.argv[1])
else:
    from onefold_job import task

    task.main()
