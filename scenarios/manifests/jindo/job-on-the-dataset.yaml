apiVersion: batch/v1
kind: Job
metadata: {name: copy}
spec:
  template:
    spec:
      restartPolicy: OnFailure
      containers:
        - name: busybox
          image: busybox
          command: ["/bin/sh"]
          args: ["-c", "set -e; sleep 5; ls /data"]
          volumeMounts: [{mountPath: /data, name: v}]
      volumes:
        - name: v
          persistentVolumeClaim: {claimName: demo}
