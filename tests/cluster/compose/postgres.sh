# shellcheck shell=sh
# import_postgres MAJOR NAME DATA VOLUME DOCKER…: gives an engine the image of postgres-image, with the settings of the
# official one.
import_postgres() {
	import_tar=$(tests/cluster/compose/postgres-image "$1") import_name=$2 import_data=$3 import_volume=$4
	shift 4
	"$@" import --change "ENV PATH=/usr/bin PGDATA=$import_data" --change "VOLUME $import_volume" --change 'USER postgres' \
		--change 'EXPOSE 5432' --change 'CMD ["start"]' - "$import_name" <"$import_tar" >/dev/null
}
