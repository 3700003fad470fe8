      # In the simulator, each machine makes the same runs.
      - run: sudo -E env "PATH=$PATH" knhk sweep --runs 300 --until-caught
        working-directory: ${{ env.KNHK_PROJECT }}
