# On the storage host, so that a lost worker does not take the database and its backups with it.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: backups
  namespace: site
spec:
  storageClassName: nfs
  accessModes: [ReadWriteMany]
  resources:
    requests:
      storage: 5Gi
<%
const jobs = [
  { name: 'backup', schedule: '0 2 * * *', about: 'Dumps the database every night at 2:00 UTC, and keeps the dumps of a week.' },
  { name: 'restore', schedule: '0 0 1 1 *', suspend: true,
    about: 'Runs only by hand: kubectl -n site create job restore --from=cronjob/cronjob-restore-mariadb' },
  { name: 'rollback', schedule: '0 0 1 1 *', suspend: true,
    about: 'Runs only by hand: kubectl -n site create job rollback --from=cronjob/cronjob-rollback-mariadb' },
]
-%>
<% for (const { name, schedule, suspend = false, about } of jobs) { %>
---
# <%= about %>
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cronjob-<%= name %>-mariadb
  namespace: site
spec:
  schedule: "<%= schedule %>"
  suspend: <%= suspend %>
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: 1800
      template:
        metadata:
          labels:
            app: <%= name %>
        spec:
          # The same pod tries again, so that its log has both attempts.
          restartPolicy: OnFailure
          automountServiceAccountToken: false
          enableServiceLinks: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: <%= name %>
              image: <%= it.image('site/backup') %>
              imagePullPolicy: IfNotPresent
              command: [<%= name %>.sh]
              env:
                - name: MARIA_DB_HOST
                  value: mariadb-service:3307
                - name: MARIA_DB_USER
                  valueFrom:
                    secretKeyRef:
                      name: secret-credenciales-mariadb
                      key: usuario
                - name: MARIA_DB_PASSWORD
                  valueFrom:
                    secretKeyRef:
                      name: secret-credenciales-mariadb
                      key: password
              resources:
                requests:
                  cpu: 20m
                  memory: 32Mi
                limits:
                  memory: 128Mi
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - name: backups
                  mountPath: /backups
          volumes:
            - name: backups
              persistentVolumeClaim:
                claimName: backups
<% } %>
