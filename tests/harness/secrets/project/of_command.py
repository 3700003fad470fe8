import runpy
import sys
from pathlib import Path

import talk

config = Path(sys.argv[1])
data = config.parent / "data"
data.mkdir(exist_ok=True)
talk.start(data)
runpy.run_path(str(Path(__file__).with_name("naive_gset.py")), run_name="__main__")
